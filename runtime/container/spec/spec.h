/*
 * The OCI runtime configuration.
 *
 * These structs represent config.json of runtime-spec 1.2. The engine writes the file, and the shim
 * and shoal-oci read it. The tables in spec.c drive parsing, serialising and freeing. Nothing here
 * knows how a container is created.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/buf.h"
#include "base/err.h"
#include "base/mem.h"

#define SPEC_OCI_VERSION "1.2.0"

/* The value of an optional number that is absent from the document. */
#define SPEC_UNSET INT64_MIN

/* A list of strings. The array and each string are heap-allocated. */
struct spec_strs {
	char **v; /* n entries, not NULL-terminated */
	size_t n;
};

struct spec_u32s {
	uint32_t *v;
	size_t n;
};

/* One member of a JSON object of strings (annotations, sysctl). Document order is kept. */
struct spec_pair {
	char *key;
	char *value;
};

struct spec_pairs {
	struct spec_pair *v;
	size_t n;
};

struct spec_user {
	int64_t uid;
	int64_t gid;
	int64_t umask; /* SPEC_UNSET: 0022 */
	struct spec_u32s additional_gids;
};

struct spec_rlimit {
	char *type; /* "RLIMIT_NOFILE" */
	uint64_t soft;
	uint64_t hard;
};

struct spec_capabilities {
	struct spec_strs bounding; /* "CAP_CHOWN", ... */
	struct spec_strs effective;
	struct spec_strs inheritable;
	struct spec_strs permitted;
	struct spec_strs ambient;
};

struct spec_console_size {
	int64_t height;
	int64_t width;
};

/* execCPUAffinity: CPU lists such as "0-2,7", for before and after the process joins its cgroup. */
struct spec_affinity {
	char *initial;
	char *final;
};

struct spec_io_priority {
	char *class_; /* "IOPRIO_CLASS_BE", ...; NULL: inherited */
	int64_t priority;
};

struct spec_scheduler {
	char *policy; /* "SCHED_OTHER", ...; NULL: inherited */
	int64_t nice;
	int64_t priority;
	struct spec_strs flags; /* "SCHED_FLAG_RESET_ON_FORK", ... */
	int64_t runtime;        /* nanoseconds; SCHED_DEADLINE only */
	int64_t deadline;
	int64_t period;
};

struct spec_process {
	bool terminal;
	struct spec_console_size console_size;
	struct spec_user user;
	struct spec_strs args;
	struct spec_strs env;
	char *cwd;
	struct spec_capabilities capabilities;
	bool has_capabilities; /* false: keep the runtime's capabilities */
	struct {
		struct spec_rlimit *v;
		size_t n;
	} rlimits;
	bool no_new_privileges;
	int64_t oom_score_adj; /* SPEC_UNSET: inherited */
	char *apparmor_profile;
	char *selinux_label;
	struct spec_io_priority io_priority;
	struct spec_affinity exec_affinity; /* exec processes only */
	struct spec_scheduler scheduler;
};

/* One range of a user namespace's ID map. */
struct spec_id_map {
	int64_t container_id;
	int64_t host_id;
	int64_t size;
};

struct spec_id_maps {
	struct spec_id_map *v;
	size_t n;
};

/* A program that runs at a given point in the container's lifecycle. */
struct spec_hook {
	char *path;
	struct spec_strs args; /* includes args[0]; empty: use the path */
	struct spec_strs env;
	int64_t timeout; /* seconds; SPEC_UNSET: LIMIT_HOOK_MS applies */
};

struct spec_hook_list {
	struct spec_hook *v;
	size_t n;
};

struct spec_hooks {
	struct spec_hook_list prestart;
	struct spec_hook_list create_runtime;
	struct spec_hook_list create_container;
	struct spec_hook_list start_container;
	struct spec_hook_list poststart;
	struct spec_hook_list poststop;
};

struct spec_root {
	char *path; /* absolute or relative to the bundle; NULL if layers are used instead */
	bool readonly;
};

struct spec_mount {
	char *destination; /* absolute path inside the container */
	char *type;        /* NULL or "bind" for bind mounts */
	char *source;
	struct spec_strs options;
	struct spec_id_maps uid_maps; /* for ID-mapped mounts ("idmap", "ridmap") */
	struct spec_id_maps gid_maps;
};

struct spec_namespace {
	char *type; /* pid, mount, uts, ipc, network, cgroup, user, time */
	char *path; /* NULL: create a new namespace */
};

struct spec_device {
	char *path; /* inside the container */
	char *type; /* c, u, b, p */
	int64_t major;
	int64_t minor;
	int64_t file_mode; /* SPEC_UNSET: 0666 */
	int64_t uid;       /* SPEC_UNSET: 0 */
	int64_t gid;
};

struct spec_device_rule {
	bool allow;
	char *type;    /* a, c, b; NULL means a */
	int64_t major; /* SPEC_UNSET: any */
	int64_t minor;
	char *access; /* a subset of "rwm" */
};

/* Sizes are in bytes. SPEC_UNSET means not specified, and -1 means unlimited. */
struct spec_memory {
	int64_t limit;
	int64_t reservation;
	int64_t swap; /* memory plus swap, as in cgroup v1 */
	int64_t swappiness;
	int64_t kernel_tcp;
	bool disable_oom_killer;
	bool check_before_update;
};

struct spec_cpu {
	int64_t shares;
	int64_t quota; /* microseconds */
	int64_t period;
	int64_t burst;
	int64_t idle;
	int64_t realtime_runtime; /* microseconds; cgroup v1 only */
	int64_t realtime_period;
	char *cpus; /* "0-2,7" */
	char *mems;
};

struct spec_pids {
	int64_t limit;
};

struct spec_weight_device {
	int64_t major;
	int64_t minor;
	int64_t weight;
	int64_t leaf_weight;
};

/* A rate limit in bytes or operations per second. */
struct spec_throttle_device {
	int64_t major;
	int64_t minor;
	int64_t rate;
};

struct spec_throttle {
	struct spec_throttle_device *v;
	size_t n;
};

struct spec_block_io {
	int64_t weight; /* 10..1000 */
	int64_t leaf_weight;
	struct {
		struct spec_weight_device *v;
		size_t n;
	} weight_devices;
	struct spec_throttle read_bps;
	struct spec_throttle write_bps;
	struct spec_throttle read_iops;
	struct spec_throttle write_iops;
};

struct spec_hugepage {
	char *page_size; /* "2MB" */
	uint64_t limit;  /* bytes */
};

struct spec_network_priority {
	char *name; /* interface name */
	int64_t priority;
};

struct spec_network {
	int64_t class_id;
	struct {
		struct spec_network_priority *v;
		size_t n;
	} priorities;
};

struct spec_rdma {
	char *name; /* device name */
	int64_t hca_handles;
	int64_t hca_objects;
};

struct spec_resources {
	struct {
		struct spec_device_rule *v;
		size_t n;
	} devices;
	struct spec_memory memory;
	struct spec_cpu cpu;
	struct spec_pids pids;
	struct spec_block_io block_io;
	struct {
		struct spec_hugepage *v;
		size_t n;
	} hugepages;
	struct spec_network network; /* cgroup v1 only */
	struct {
		struct spec_rdma *v;
		size_t n;
	} rdma;
	struct spec_pairs unified; /* cgroup v2 files, written verbatim */
};

struct spec_seccomp_arg {
	int64_t index;
	uint64_t value;
	uint64_t value_two;
	char *op; /* SCMP_CMP_EQ, ... */
};

struct spec_seccomp_rule {
	struct spec_strs names;
	char *action; /* SCMP_ACT_ALLOW, ... */
	int64_t errno_ret;
	struct {
		struct spec_seccomp_arg *v;
		size_t n;
	} args;
};

struct spec_seccomp {
	char *default_action; /* NULL: no filter */
	int64_t default_errno_ret;
	struct spec_strs architectures; /* SCMP_ARCH_X86_64, ...; empty: the native one */
	struct spec_strs flags;
	struct {
		struct spec_seccomp_rule *v;
		size_t n;
	} syscalls;
	char *listener_path; /* socket that receives the SCMP_ACT_NOTIFY descriptor */
	char *listener_metadata;
};

struct spec_personality {
	char *domain; /* "LINUX" or "LINUX32"; NULL: inherited */
	struct spec_strs flags;
};

/* The offset of a time namespace's clock from the host's. */
struct spec_time_offset {
	char *clock; /* "monotonic" or "boottime" */
	int64_t secs;
	int64_t nanosecs;
};

struct spec_linux {
	struct {
		struct spec_namespace *v;
		size_t n;
	} namespaces;
	struct {
		struct spec_device *v;
		size_t n;
	} devices;
	struct spec_resources resources;
	char *cgroups_path; /* "/parent/id", or systemd's "slice:prefix:name" */
	char *rootfs_propagation;
	char *mount_label; /* SELinux label for new file systems */
	struct spec_seccomp seccomp;
	struct spec_strs masked_paths;
	struct spec_strs readonly_paths;
	struct spec_pairs sysctl;
	struct spec_id_maps uid_maps; /* for the container's user namespace */
	struct spec_id_maps gid_maps;
	struct {
		struct spec_time_offset *v;
		size_t n;
	} time_offsets;
	struct spec_personality personality;
};

struct spec {
	char *oci_version;
	struct spec_process process;
	struct spec_root root;
	char *hostname;
	char *domainname;
	struct {
		struct spec_mount *v;
		size_t n;
	} mounts;
	struct spec_linux linux_; /* "linux" is a predefined macro in gnu17 */
	struct spec_pairs annotations;
	struct spec_hooks hooks;
};

/* Initialises `s` with every optional number SPEC_UNSET. Call it before filling a spec in code. */
void spec_init(struct spec *s);
void spec_done(struct spec *s);
#define auto_spec CLEANUP(spec_done) struct spec

enum spec_flags {
	SPEC_STRICT = 1, /* reject unknown properties instead of ignoring them */
	/*
	 * Accept two things that the specification allows but the engine never generates: a missing
	 * `process` (such a container can be created but not started), and a mount namespace that
	 * is not new.
	 */
	SPEC_BUNDLE = 2,
};

/*
 * Parses and validates a config.json of `n` bytes (at most LIMIT_SPEC_JSON). Initialises `s`, which
 * needs spec_done() only on success. Returns -EINVAL for an invalid property and -ENOSYS for one
 * that this runtime does not support. The message names the property: "config.json:
 * linux.uidMappings ...".
 */
int spec_parse(const char *json, size_t n, unsigned int flags, struct spec *s, struct err *e);
/*
 * The same for the `process` and `linux.resources` objects as separate documents. Unknown
 * properties are ignored, as the specification requires.
 */
int spec_process_parse(const char *json, size_t n, struct spec_process *p, struct err *e);
void spec_process_done(struct spec_process *p);
int spec_resources_parse(const char *json, size_t n, struct spec_resources *r, struct err *e);
void spec_resources_init(struct spec_resources *r);
void spec_resources_done(struct spec_resources *r);
/*
 * Runs the semantic checks of spec_parse() on a spec that was filled in code. Returns 0, -EINVAL or
 * -ENOSYS.
 */
int spec_validate(const struct spec *s, struct err *e);
/* Appends the spec as config.json. Returns 0, or -EMSGSIZE if it exceeds the limit of `ret`. */
int spec_write(const struct spec *s, struct buf *ret);
int spec_process_write(const struct spec_process *p, struct buf *ret); /* as process.json */

/* Helpers for filling a spec. Each copies its arguments. */
void spec_strs_add(struct spec_strs *l, const char *s);
void spec_strs_done(struct spec_strs *l);
/* Returns the strings as a NULL-terminated array. The caller frees only the array. */
const char **spec_strs_vector(const struct spec_strs *l);
void spec_u32s_add(struct spec_u32s *l, uint32_t v);
void spec_pairs_add(struct spec_pairs *l, const char *key, const char *value);
/*
 * Adds a mount with comma-separated `options`; `type` and `source` may be NULL. Here and below, the
 * spec owns the returned entry, which is valid until its list grows again.
 */
struct spec_mount *spec_add_mount(struct spec *s, const char *destination, const char *type,
				  const char *source, const char *options);
struct spec_namespace *spec_add_namespace(struct spec *s, const char *type, const char *path);
struct spec_rlimit *spec_add_rlimit(struct spec *s, const char *type, uint64_t soft, uint64_t hard);
/* Adds a device node and a device rule that allows `access` ("rwm") to it. */
struct spec_device *spec_add_device(struct spec *s, const char *path, char type, int64_t major,
				    int64_t minor, const char *access);
/* Adds a device rule. `type` is 'a', 'c' or 'b'; `major` and `minor` may be SPEC_UNSET. */
struct spec_device_rule *spec_add_device_rule(struct spec *s, bool allow, char type, int64_t major,
					      int64_t minor, const char *access);
/* Returns true if the spec has a `process`, valid or not. */
bool spec_has_process(const struct spec *s);
/* Returns true if the spec creates or joins a namespace of this type, such as "pid". */
bool spec_has_namespace(const struct spec *s, const char *type);
/* Returns the RLIMIT_* constant with this name, or -EINVAL. */
int spec_rlimit_number(const char *type);
