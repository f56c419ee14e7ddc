/*
 * Container state on disk.
 *
 * Each container has a directory ROOT/ID with state.json, a copy of config.json and, while it waits
 * to be started, start.sock. Files are written atomically, and a command that changes a container
 * locks its directory. A PID is always checked against its start time, because PIDs are reused.
 */
#pragma once

#include <sys/types.h>

#include "base/buf.h"
#include "base/err.h"
#include "runtime/container/cgroup/cgroup.h"
#include "runtime/container/spec/spec.h"
#include "runtime/oci/oci.h"

/* The init waits on a socket that is renamed from OCI_SOCKET_EARLY to OCI_SOCKET once created. */
#define OCI_SOCKET_EARLY "creating.sock"
#define OCI_ROOT_FILE "root" /* see root.h */
#define OCI_SOCKET "start.sock"

enum oci_status {
	OCI_CREATING, /* creation is in progress, or its creator has died */
	OCI_CREATED,
	OCI_RUNNING,
	OCI_PAUSED,
	OCI_STOPPED,
};

/* The contents of state.json. */
struct oci_record {
	char *id;
	char *bundle;
	char *rootfs;
	char *created;       /* RFC 3339 */
	char *cgroup;        /* normalised path; NULL if there is no cgroup */
	char *unit;          /* the systemd unit that owns the cgroup, or NULL */
	int64_t pid;         /* SPEC_UNSET until the init exists */
	int64_t start_time;  /* start time of `pid`, in clock ticks since boot */
	bool no_new_keyring; /* also applies to `exec` */
	struct spec_pairs annotations;
};

/*
 * Parses state.json strictly. Also returns -EINVAL for an invalid cgroup path or PID. Call
 * oci_record_done() only after success.
 */
int oci_record_parse(const char *json, size_t n, struct oci_record *ret, struct err *e);
/* Appends the record as JSON. Returns -EMSGSIZE if it exceeds the buffer's limit. */
int oci_record_write(const struct oci_record *r, struct buf *ret);
void oci_record_done(struct oci_record *r);

struct oci_container {
	char *id;
	int parent; /* the --root directory */
	int dir;    /* the container's state directory, which carries the lock */
	int pidfd;  /* -1 if the init no longer exists */
	struct oci_record record;
	uid_t owner;
};

void oci_container_done(struct oci_container *c);
#define auto_container CLEANUP(oci_container_done) struct oci_container
#define OCI_CONTAINER_INIT ((struct oci_container){.parent = -1, .dir = -1, .pidfd = -1})

/* OCI_SALVAGED locks too, and recovers just the cgroup and unit if state.json is corrupt. */
enum oci_lock { OCI_UNLOCKED, OCI_LOCKED, OCI_SALVAGED };

/* Creates and locks a new container's state directory. Returns -EEXIST if the ID is taken. */
int oci_state_create(const struct oci *o, const char *id, struct oci_container *ret, struct err *e);
/*
 * Opens a container's state and looks up its init. Returns -ENOENT if the ID is unknown. The record
 * of a partly created container holds at most its cgroup and unit.
 */
int oci_state_open(const struct oci *o, const char *id, enum oci_lock lock,
		   struct oci_container *ret, struct err *e);
/* Writes a file in the state directory atomically. */
int oci_state_put(const struct oci_container *c, const char *name, const struct buf *text,
		  struct err *e);
int oci_state_write(const struct oci_container *c, struct err *e);
void oci_state_unlock(const struct oci_container *c);
/* Removes the state directory and its contents. */
int oci_state_remove(struct oci_container *c, struct err *e);

/* Returns the description that marks a systemd unit as this container's. The caller frees it. */
char *oci_state_description(const struct oci *o, const char *id);

enum oci_status oci_status(const struct oci_container *c);
/* Like oci_status(), but never OCI_PAUSED. For callers that check the cgroup themselves. */
enum oci_status oci_status_of_process(const struct oci_container *c);
const char *oci_status_name(enum oci_status s);
/* Signals the container's init, safely against PID reuse. Returns -ESRCH if it has exited. */
int oci_signal(const struct oci_container *c, int signal);
/* Loads the configuration that the container was created with. Free it with spec_done(). */
int oci_state_spec(const struct oci_container *c, struct spec *ret, struct err *e);
/* Opens the container's cgroup. Returns -ENOENT if it has none. */
int oci_state_cgroup(const struct oci_container *c, struct cgroup *ret, struct err *e);
/* Returns a process's start time in clock ticks since boot, or 0 if it is gone or a zombie. */
int64_t oci_start_time(pid_t pid);
/* Validates a container ID. Returns 0 or -EINVAL. */
int oci_check_id(const char *id, struct err *e);
