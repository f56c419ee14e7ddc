/*
 * Internal functions of the cgroup module.
 *
 * They read and write single cgroup files and apply the limits of each cgroup version.
 */
#pragma once

#include "runtime/container/cgroup/cgroup.h"

#define CGROUP_VALUE_MAX 4096

/* Returns whether `root` is a v2 file system, as opposed to a directory of v1 hierarchies. */
bool cgroup_root_is_v2(const char *root);
/* Opens the root of a hierarchy. The result is negative if the host lacks it. */
int cgroup_root_open(const char *root, int h, bool v2);

/* Writes `value` to a cgroup file. The error message names the file and the value. */
int cgroup_write(int dir, const char *file, const char *value, struct err *e);
int cgroup_write_num(int dir, const char *file, int64_t value, struct err *e);
/* Reads a small file and NUL-terminates it. Returns its length or -errno. */
int cgroup_read(int dir, const char *file, char *ret, size_t size);
/* Returns the number that follows `key` in a flat-keyed file, or `missing`. */
uint64_t cgroup_read_key(int dir, const char *file, const char *key, uint64_t missing);

/*
 * Opens the directory that has the files of one controller, given by its v1 hierarchy. Returns a
 * descriptor or -errno.
 */
int cgroup_open_controller(const char *root, const char *path, int hierarchy, bool *ret_v2);

/* Returns true if `cpuset` is neither NULL nor the "\n" that clears a set. */
bool cgroup_is_set(const char *cpuset);
/*
 * Writes "cpuset.cpus" or "cpuset.mems". The kernel rejects an empty set for a cgroup with
 * processes, so clearing it then copies the parent's set.
 */
int cgroup_set_cpuset(const struct cgroup *c, int hierarchy, const char *file, const char *set,
		      struct err *e);
/* Returns 0 if the host has the hierarchy, or else -ENOSYS with a message that names `what`. */
int cgroup_require(const struct cgroup *c, int hierarchy, const char *what, struct err *e);
/* Applies blockIO, hugepageLimits, network and rdma on either cgroup version. */
int cgroup_set_extra(const struct cgroup *c, const struct spec_resources *r, struct err *e);

int cgroup_v1_set(const struct cgroup *c, const struct spec_resources *r, struct err *e);
int cgroup_v1_set_devices(const struct cgroup *c, const struct spec_resources *r, struct err *e);
int cgroup_v2_set(const struct cgroup *c, const struct spec_resources *r, struct err *e);
/* Compiles the device rules to a BPF program and attaches it to the cgroup `dir`. */
int cgroup_v2_set_devices(int dir, const struct spec_resources *r, struct err *e);

/* v2: enables all available controllers for child cgroups. Failures surface when a limit is set. */
void cgroup_v2_enable_controllers(int dir);
/* Explains why the cgroup lacks `file`, naming the ancestor responsible. Returns -ENOENT. */
int cgroup_v2_missing(int dir, const char *file, struct err *e);
/* Explains why the cgroup `name` could not be created in `parent`. Returns `code`. */
int cgroup_v2_mkdir_error(int parent, const char *name, int code, struct err *e);
/*
 * Checks that the cgroup can run processes. Returns 0, -EOPNOTSUPP if it is threaded, or -EBUSY if
 * it is frozen or enables controllers for child cgroups.
 */
int cgroup_v2_check_place(int dir, struct err *e);

/*
 * Compiles the device rules to at most `max` struct bpf_insn. Returns their count or -E2BIG.
 * Exported for tests.
 */
int cgroup_device_program(const struct spec_resources *r, void *ret_insns, size_t max);
