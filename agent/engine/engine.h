/*
 * The engine's public interface.
 *
 * The engine manages one host's containers, images, volumes, networks and events. Its callers are
 * the API handlers and, through agent/worker/runner.h, the worker. All it knows about the swarm is
 * the overlays that it is told about.
 *
 * Call everything on the event loop. Slow operations complete through a callback, which is never
 * called synchronously unless stated otherwise. Callback arguments are valid only during the
 * callback. Containers are children of their shims, so the daemon may stop, crash or be upgraded at
 * any time.
 */
#pragma once

#include <string.h>
#include <uv.h>

#include "base/limits/stats.h"
#include "model/host/container.h"
#include "model/host/exec.h"
#include "model/swarm/network.h"
#include "model/wire/session.h"
#include "runtime/container/cgroup/cgroup_stats.h"
#include "runtime/image/snapshot/file_changes.h"
#include "runtime/image/store/store.h"

struct engine;

struct engine_config {
	uv_loop_t *loop;
	const char *data_root;
	const char *exec_root;
	const char *shim_path; /* path of shoal-shim */
	const char *init_path; /* path of shoal-init, which is mounted into containers */
	bool init;             /* the default for containers that do not set HostConfig.Init */
	const struct generics *generic; /* reported by engine_info(); may be NULL */
	const char *cgroup_parent;      /* e.g. "/shoal" */
	const char *bridge; /* device of the "bridge" network; "none" disables the network */
	const struct network_config *network; /* may be NULL */
	uint16_t data_port;                   /* UDP port for overlay traffic; 0 means 4789 */
	const struct strs *labels;
	struct dns_config dns; /* defaults for containers without DNS settings; borrowed */
	const struct host_defaults *defaults; /* see engine_defaults.h; borrowed, may be NULL */
};

/* `status` is 0 or -errno. `e` holds the reason, and is NULL on success. */
typedef void (*engine_done)(void *arg, int status, const struct err *e);

/*
 * Opens the databases, cleans up after a crash and restores the containers. It blocks, so call it
 * only at startup. Returns -EBUSY if another daemon is using the data root.
 */
int engine_open(struct engine **ret, const struct engine_config *config, struct err *e);
/* Ends all streams, waits for pending operations, then calls `done`. Containers keep running. */
void engine_close(struct engine *engine, void (*done)(void *arg), void *arg);

uv_loop_t *engine_loop(struct engine *engine);
/* Calls `run` on the engine's part of the thread pool, and then `done` on the event loop. */
void engine_work(struct engine *engine, void (*run)(void *arg), void (*done)(void *arg), void *arg);

/* ---- Containers ---- */

enum container_status_kind {
	CONTAINER_CREATED,
	CONTAINER_RUNNING,
	CONTAINER_RESTARTING, /* waiting out the delay of its restart policy */
	CONTAINER_REMOVING,
	CONTAINER_EXITED,
	CONTAINER_DEAD, /* removal failed partway */
};
/* The stored names of the statuses. Show users container_state_name() instead. */
extern const char *const container_status_names[CONTAINER_DEAD + 1];

/* Where a container is in its life cycle, in more detail than its status. It is not stored. */
enum container_phase {
	PHASE_STOPPED,    /* created or exited */
	PHASE_RESTARTING, /* between an exit and the start that follows it */
	PHASE_PREPARING,  /* a start is waiting for copies, other containers and addresses */
	PHASE_SPAWNING,   /* it has copied the settings, and is mounting and spawning the shim */
	PHASE_LAUNCHING,  /* it is connecting networks and clients, and executing the command */
	PHASE_ABORTING,   /* it has failed, and its shim has not ended yet */
	PHASE_FAILING,    /* it has failed, and is releasing what it took */
	PHASE_RUNNING,    /* paused or not, and also during the grace period of a stop */
	PHASE_KILLING,    /* SIGKILL was sent */
	PHASE_LOST,       /* its shim is gone, and its exit status is being determined */
	PHASE_RELEASING,  /* it has exited, but is "running" until its ports and volumes are free */
	PHASE_REMOVING,   /* its removal is queued or in progress */
	PHASE_DEAD,       /* its removal has failed */
	PHASE_REMOVED,    /* only pending operations and copies still refer to it */
	PHASE_RESTORING,  /* a new daemon is looking for its shim */
	PHASE_COUNT
};

struct container_mount {
	char *type; /* bind, volume, tmpfs, image */
	char *name; /* volume name */
	char *source;
	char *destination;
	char *driver;
	char *mode;
	bool rw;
	char *propagation;
};
extern const struct table container_mount_table;

/* A container as it is stored and inspected. The engine owns it; other code only reads it. */
struct container {
	char *id;   /* 64 hex digits */
	char *name; /* without the leading slash */
	int64_t created_ns;
	char *path; /* the executable */
	struct strs args;
	char *image_id;                 /* "sha256:…" */
	struct container_config config; /* the user's settings merged over the image's */
	struct host_config host;
	struct networking_config networks;  /* by name: requested and assigned settings */
	MAP_OF(struct port_bindings) ports; /* published ports by "80/tcp", while it runs */
	/* Its last addresses, by network ID. The next run reuses them if they are free. */
	struct strmap addresses;
	LIST_OF(struct container_mount) mounts;
	MAP_OF(struct mount) inherited; /* the donors' requests for its mounts, by destination */
	char *log_path;
	char *hostname_path;
	char *hosts_path;
	char *resolv_path;
	char *platform;
	struct id_maps *userns; /* model/host/userns.h; NULL in the host's user namespace */
	char *apparmor_profile; /* of its latest start; NULL without AppArmor */
	char *task;             /* ID of its swarm task; NULL for a standalone container */
	bool files;             /* it has secrets or configs, so only the swarm can start it */
	/* Its task's network policy. It is empty, and not NULL, once a policy was removed. */
	struct netpolicy *policy;

	enum container_status_kind status;
	bool oom_killed;
	int64_t pid;
	int32_t exit_code;
	char *error;
	char *unreleased; /* says which volume its latest run did not release in time, or NULL */
	int64_t started_ns;
	int64_t finished_ns;
	int64_t restart_count;
	struct health *health;    /* NULL if it has no health check or was never started */
	struct health *readiness; /* likewise, for its readiness probe */
	int32_t stop_signal;      /* of an unfinished stop or restart, or 0 */
	int64_t stop_grace_s;     /* its grace period */
	bool stopped_by_user;     /* suppresses the restart policy */
	bool starts_again;        /* a restart is in progress, so its exit is not final */
	bool interrupted;         /* the host's shutdown or crash has ended its latest run */
	bool remove_volumes;      /* remove its anonymous volumes with it */
	/* False for containers from releases whose tmpfs mounts defaulted to mode 1777. */
	bool tmpfs_as_image;
	bool paused;          /* not stored; the cgroup freezer is the source of truth */
	bool awaits_listener; /* not stored; see agent/network/overlay/mesh_tasks.h */
	enum container_phase phase;

	struct container_live *live; /* runtime state, private to agent/container */
};
extern const struct table container_table;
/* Stores a task's network policy, which may be NULL, and applies it in the background. */
void engine_container_policy_set(struct engine *engine, struct container *c,
				 const struct netpolicy *policy);
/*
 * Returns whether it has no process to act on yet, but a start, restart or restore is queued or in
 * progress. A request that depends on its status must then wait for WAIT_SETTLED, and ask again.
 */
bool engine_container_is_starting(const struct container *c);
/* Returns "paused" or the name of the container's status. */
const char *container_state_name(const struct container *c);
/* Returns "healthy", "unhealthy", "starting" or "none". */
const char *container_health_name(const struct container *c);

/* A secret or config to mount as a file in a task's container. */
struct engine_file {
	char *target; /* absolute path */
	uint32_t uid, gid, mode;
	void *data; /* allocated with secret_new() */
	size_t n;
};
struct engine_files {
	LIST_OF(struct engine_file) list;
	char *env; /* secret variables as "NAME=value", each with a NUL; from secret_new(), or NULL
		    */
	size_t env_bytes;
};
/* Wipes and frees the files. Accepts NULL. */
void engine_files_free(struct engine_files *f);

/* An overlay endpoint that the managers allocated to a task. */
struct engine_endpoint {
	char *network;         /* ID of an overlay that was passed to engine_overlay_set() */
	struct strs addresses; /* CIDR */
	struct strs aliases;
};

struct engine_create {
	struct container_create *spec; /* its members are moved */
	const char *name;              /* NULL or "" generates a name */
	const char *platform;          /* NULL accepts any */
	const char *task;              /* NULL for a standalone container */
	const char *image_id;          /* overrides the image named in `spec`; may be NULL */
	bool files;                    /* it can be started only with its secrets and configs */
	const struct engine_endpoint *endpoints; /* tasks only; copied */
	size_t n_endpoints;
	struct strs existing; /* local volumes that it must not create; copied */
};

/* On success, `c` is the new container. */
typedef void (*engine_created)(void *arg, int status, const struct container *c,
			       const struct strs *warnings, const struct err *e);

/*
 * Validates the request and creates the container with its writable layer and files, without
 * starting it. Fails with -ENOENT ("No such image"), -EEXIST if the name is taken, -EINVAL, or
 * -ENOSYS for an unsupported setting, which the message names.
 */
void engine_container_create(struct engine *engine, const struct engine_create *create,
			     engine_created done, void *arg);
/*
 * Starts the container. Fails with -EALREADY if it is running, or with -ENOEXEC if its command
 * cannot be executed, in which case its exit code is set.
 */
void engine_container_start(struct engine *engine, struct container *c, engine_done done,
			    void *arg);
/*
 * Starts a task's container. Takes ownership of `files`, which may be NULL, and wipes them once the
 * container has its copies.
 */
void engine_container_start_files(struct engine *engine, struct container *c,
				  struct engine_files *files, engine_done done, void *arg);
#define ENGINE_GRACE_OWN INT64_MIN
/*
 * Stops the container and calls `done` when it has exited. Signal 0 means its configured stop
 * signal. `grace_s` is in seconds: negative waits forever, and ENGINE_GRACE_OWN uses its configured
 * timeout (default 10). If a stop is already in progress, the shorter grace period applies.
 */
void engine_container_stop(struct engine *engine, struct container *c, int signal, int64_t grace_s,
			   engine_done done, void *arg);
/* Stops and starts the container with no other operation in between. --rm does not apply. */
void engine_container_restart(struct engine *engine, struct container *c, int signal,
			      int64_t grace_s, engine_done done, void *arg);
/* Sends a signal; 0 means SIGKILL. Fails with -ESRCH (409) if the container is not running. */
void engine_container_kill(struct engine *engine, struct container *c, int signal, engine_done done,
			   void *arg);
/*
 * Removes the container, and its anonymous volumes if `volumes` is set. Fails with -EBUSY if it is
 * running and `force` is not set.
 */
void engine_container_remove(struct engine *engine, struct container *c, bool force, bool volumes,
			     engine_done done, void *arg);
/* Resizes the container's terminal. Fails with -ESRCH if it is not running. */
void engine_container_resize(struct engine *engine, struct container *c, int rows, int cols,
			     engine_done done, void *arg);
/*
 * Pauses or unpauses the container. Fails with -ESRCH if it is not running, or with -EBUSY if it is
 * restarting or already in that state. Stopping or killing a container also unpauses it.
 */
void engine_container_pause(struct engine *engine, struct container *c, bool frozen,
			    engine_done done, void *arg);
/*
 * Atomically changes resource limits and restart policy, now and for later starts. `changes` is
 * copied, and its zero or empty fields are ignored. Fails with -EBUSY (409) on a conflict with the
 * current settings, with -EINVAL, or with the kernel's error if the container is running.
 */
void engine_container_update(struct engine *engine, struct container *c,
			     const struct host_config *changes, engine_done done, void *arg);
/* Renames the container. Call engine_container_sync() to make the change durable. */
int engine_container_rename(struct engine *engine, struct container *c, const char *name,
			    struct err *err);
/* Calls `done` once the container's record would survive power loss. `c` may be gone by then. */
void engine_container_sync(struct engine *engine, struct container *c, engine_done done, void *arg);

/* One row of the host's ps output. It has at most as many cells as there are titles. */
struct top_row {
	struct strs cells;
};
struct container_top {
	struct strs titles;
	LIST_OF(struct top_row) rows;
};
typedef void (*engine_top_done)(void *arg, int status, const struct container_top *top,
				const struct err *e);
/*
 * Runs ps with `args` (copied; NULL or "" means "-ef") for the container's processes. Fails with
 * -ESRCH if it is not running, -EBUSY if it is restarting, or -EINVAL if ps rejects the arguments
 * or they omit the PID column.
 */
void engine_container_top(struct engine *engine, struct container *c, const char *args,
			  engine_top_done done, void *arg);
/*
 * Finds a container by ID, name (with or without "/") or ID prefix. Returns -ENOENT, or -EINVAL if
 * the prefix is ambiguous. The pointer is valid until control returns to the event loop, which may
 * remove or compact the container, or for as long as one of its operations is pending.
 */
int engine_container_find(struct engine *engine, const char *ref, struct container **ret,
			  struct err *err);
/* Returns the task's container, or NULL. */
struct container *engine_container_of_task(struct engine *engine, const char *task);
/*
 * Returns the container with this full ID, or NULL, without expanding a compact one. The result may
 * then be `scratch`, in which `live` and the *_path members are NULL. Its strings and lists are
 * valid until control returns to the event loop.
 */
const struct container *engine_container_peek(const struct engine *engine, const char *id,
					      struct container *scratch);
/* Receives a container as from engine_container_peek(). Returns false to skip the others. */
typedef bool (*engine_visit)(void *arg, const struct container *c);
/*
 * Visits the containers that exist now, in descending order of creation time and ID, and then calls
 * `done`. That takes several event-loop iterations, and omits those that are removed meanwhile.
 */
void engine_containers_visit(struct engine *engine, engine_visit visit, void (*done)(void *arg),
			     void *arg);

enum engine_wait_for {
	WAIT_NOT_RUNNING, /* a container that is starting counts as running */
	WAIT_NEXT_EXIT,
	WAIT_REMOVED,
	WAIT_SETTLED, /* only while engine_container_is_starting(), until that is false */
};
/* Implements POST /containers/{id}/wait. `done` is called once, with the exit code and error. */
struct engine_wait;
typedef void (*engine_waited)(void *arg, int exit_code, const char *error);
struct engine_wait *engine_wait(struct engine *engine, struct container *c,
				enum engine_wait_for what, engine_waited done, void *arg);
/* Cancels a wait whose `done` has not been called yet. It will not be called. */
void engine_wait_cancel(struct engine_wait *w);

/* ---- Attaching ---- */

/*
 * A client attached to a container's standard streams. Output is delivered unframed, as it arrives.
 * `end` is the last callback: the container has exited and all output was delivered or, if `cut` is
 * set, some of it was lost.
 */
struct engine_attach;
struct engine_attach_ops {
	/* Return false to reject the data. It is redelivered after engine_attach_resume(). */
	bool (*output)(void *arg, int stream, const void *p, size_t n);
	void (*end)(void *arg, bool cut);
	/* Input can be written again. */
	void (*drain)(void *arg);
	/* Optional. No later output of the container can be missed. */
	void (*connected)(void *arg);
};
#define ENGINE_STDIN 1
#define ENGINE_STDOUT 2
#define ENGINE_STDERR 4
/*
 * Attaches to a container. If it is not running yet, the streams begin when it starts. If it is
 * running, they begin with `connected`, or never with `end`. Returns NULL and sets `err` on
 * failure.
 */
struct engine_attach *engine_attach(struct engine *engine, struct container *c, unsigned streams,
				    const struct engine_attach_ops *ops, void *arg,
				    struct err *err);
/*
 * Writes to stdin. Returns 0, -EPIPE, or 1 if the data was queued but the caller must wait for
 * `drain` before it writes more.
 */
int engine_attach_write(struct engine_attach *a, const void *p, size_t n);
void engine_attach_close_stdin(struct engine_attach *a);
void engine_attach_resume(struct engine_attach *a);
/* Closes and frees the attachment. No more callbacks are made. */
void engine_attach_close(struct engine_attach *a);
/* Like engine_attach_close(), but also emits the event for a client that typed its detach keys. */
void engine_attach_detach(struct engine_attach *a);
/* Returns whether any client is attached to the container. */
bool engine_container_is_attached(const struct container *c);

/* ---- Exec ---- */

enum exec_status { EXEC_CREATED, EXEC_RUNNING, EXEC_ENDED };

/*
 * An exec instance. The engine owns it; other code only reads it. It is discarded with its
 * container, or some time after it exits (LIMIT_EXECS, LIMIT_EXEC_KEPT_MS).
 */
struct engine_exec {
	char *id;        /* 64 hex digits */
	char *container; /* container ID */
	struct exec_config config;
	enum exec_status status;
	bool starting; /* its start was accepted, although its status may still be EXEC_CREATED */
	int64_t pid;   /* host PID; 0 before the start, and kept after the exit */
	int32_t exit_code;
	int64_t finished_ns;
	bool probe; /* a health probe: not listed, and discarded when it exits */
};
extern const struct table engine_exec_table;

/*
 * Creates an exec instance, moving `config`. Returns -EINVAL for an invalid config, -ESRCH (409) if
 * the container is not running, or -EBUSY if it is paused, restarting or at LIMIT_EXECS.
 */
int engine_exec_create(struct engine *engine, struct container *c, struct exec_config *config,
		       struct engine_exec **ret, struct err *err);
/*
 * Looks up an exec's user in the container. Fails with -EINVAL only if the user or group is
 * certainly unknown. Returns false, and never calls `done`, if there is nothing to look up.
 */
bool engine_exec_user_check(struct engine *engine, const struct container *c, const char *user,
			    engine_done done, void *arg);
int engine_exec_find(struct engine *engine, const char *id, struct engine_exec **ret,
		     struct err *err);
/*
 * Checks whether the exec can be started. Returns -EBUSY if it was started before, or as
 * engine_exec_create() if its container is not running.
 */
int engine_exec_check(struct engine *engine, const struct engine_exec *x, struct err *err);
/* Attaches to an exec that has not been started. `end` is called after its exit and all output. */
struct engine_attach *engine_exec_attach(struct engine *engine, struct engine_exec *x,
					 unsigned streams, const struct engine_attach_ops *ops,
					 void *arg, struct err *err);
/*
 * Starts the exec and calls `done` once it is running. Fails with -ENOEXEC, and exit_code 126 or
 * 127, if the command cannot be executed. On failure, `done` precedes the clients' `end`.
 */
void engine_exec_start(struct engine *engine, struct engine_exec *x, engine_done done, void *arg);
/* Resizes its terminal, even before the start. Fails with -ESRCH if it has exited. */
void engine_exec_resize(struct engine *engine, struct engine_exec *x, int rows, int cols,
			engine_done done, void *arg);
/* Sends SIGHUP to the exec's process, if that exists and is running. */
void engine_exec_hang_up(struct engine *engine, const char *id);
/* Appends the IDs of the container's execs to `ret`, oldest first. */
void engine_exec_ids(const struct container *c, struct strs *ret);

struct engine_logs_options {
	bool follow, out, err;
	int64_t tail;     /* number of lines; negative means all */
	int64_t since_ns; /* 0 means from the start */
	int64_t until_ns; /* 0 means no limit */
};
struct engine_logs;
struct engine_logs_ops {
	/* Delivers the next entry's log attributes as "a=1,b=2". May be NULL. */
	void (*details)(void *arg, const char *text);
	/* Delivers one entry. Return false to accept it but pause until engine_logs_resume(). */
	bool (*entry)(void *arg, int stream, int64_t time_ns, const char *p, size_t n);
	/* `e` is NULL on success. The owner must still call engine_logs_close(). */
	void (*end)(void *arg, const struct err *e);
	/* Called once when following, after all existing entries were delivered. May be NULL. */
	void (*caught_up)(void *arg);
};
/* Starts reading a container's log. Returns NULL and sets `err` on failure. */
struct engine_logs *engine_logs(struct engine *engine, struct container *c,
				const struct engine_logs_options *options,
				const struct engine_logs_ops *ops, void *arg, struct err *err);
void engine_logs_resume(struct engine_logs *l);
void engine_logs_close(struct engine_logs *l);

/* ---- Resource usage ---- */

struct container_size {
	char *id;
	int64_t rw;   /* bytes in its writable layer */
	int64_t root; /* `rw` plus the size of its image */
	int64_t log;  /* bytes in its log files */
};
struct container_sizes {
	/* In request order. Containers that no longer exist are omitted. */
	LIST_OF(struct container_size) list;
};
extern const struct table container_sizes_table;
typedef void (*engine_sized)(void *arg, int status, const struct container_sizes *sizes,
			     const struct err *e);
/*
 * Measures the disk usage of containers (full IDs, copied). Requests run one at a time, because
 * each walks all of their files. Fails with -EAGAIN beyond LIMIT_WALKS requests.
 */
void engine_container_sizes(struct engine *engine, const struct strs *ids, engine_sized done,
			    void *arg);

/* Read the records with file_changes_next(). The callback may take over the buffer. */
typedef void (*engine_compared)(void *arg, int status, struct buf *changes, const struct err *e);
/*
 * Lists the files that differ from the container's image, even while it runs. It shares a queue
 * with engine_container_sizes(), and fails like that function or like snapshot_changes().
 */
void engine_container_changes(struct engine *engine, const struct container *c,
			      engine_compared done, void *arg);

struct engine_net_use {
	char name[16]; /* interface name in the container */
	uint64_t rx_bytes, rx_packets, rx_errors, rx_dropped;
	uint64_t tx_bytes, tx_packets, tx_errors, tx_dropped;
};
struct engine_sample {
	bool running; /* if false, no other field is set */
	bool v2;
	int64_t read_ns;
	uint64_t system_ns; /* total CPU time of the host since boot */
	uint32_t cpus;
	uint64_t host_memory; /* bytes */
	struct cgroup_stats use;
	const char *per_cpu; /* see cgroup_percpu_read(); may be NULL */
	struct cgroup_io io;
	struct engine_net_use nets[LIMIT_STATS_NETS];
	size_t n_nets;
};
/*
 * A subscription to a container's statistics. Its subscribers share one sample per second. `end` is
 * called when the container is removed or the daemon shuts down; close the subscription then at the
 * latest. engine_stats() fails with -EAGAIN beyond LIMIT_STATS_CLIENTS.
 */
struct engine_stats;
struct engine_stats_ops {
	void (*sample)(void *arg, const struct engine_sample *s);
	void (*end)(void *arg);
};
struct engine_stats *engine_stats(struct engine *engine, struct container *c,
				  const struct engine_stats_ops *ops, void *arg, struct err *err);
/* Ends the subscription. No more callbacks are made. May be called from a callback. */
void engine_stats_close(struct engine_stats *s);

/* ---- Images: runtime/image/store/store.h, run on the thread pool ---- */

typedef void (*engine_loaded)(void *arg, int status, const struct image_loaded *loaded,
			      const struct err *e);
/* Loads an image archive from `fd` and closes it. An unlinked file is emptied as it is read. */
void engine_image_load(struct engine *engine, int fd, const char *platform, engine_loaded done,
		       void *arg);
typedef void (*engine_images_listed)(void *arg, int status, const struct image_list *list,
				     const struct err *e);
/* Lists images. The members of `filters` are moved. */
void engine_image_list(struct engine *engine, struct image_filters *filters,
		       engine_images_listed done, void *arg);
/* Counts the images, with work that does not grow with their number. */
typedef void (*engine_images_counted)(void *arg, int status, int64_t n, const struct err *e);
void engine_image_count(struct engine *engine, engine_images_counted done, void *arg);
typedef void (*engine_image_got)(void *arg, int status, const struct image *image,
				 const struct err *e);
void engine_image_get(struct engine *engine, const char *ref, engine_image_got done, void *arg);
/* `ids` maps each key of `names` to its image ID, or to "" if there is no such image. */
typedef void (*engine_images_named)(void *arg, int status, const struct strmap *ids,
				    const struct err *e);
void engine_image_ids(struct engine *engine, const struct strmap *names, engine_images_named done,
		      void *arg);
void engine_image_tag(struct engine *engine, const char *source, const char *target,
		      engine_done done, void *arg);
/* Names an image by a registry's digest without pulling it. See store_digest.h. */
void engine_image_add_digest(struct engine *engine, const char *source, const char *repository,
			     const char *digest, engine_done done, void *arg);
typedef void (*engine_image_removed)(void *arg, int status, const struct image_removed *removed,
				     const struct err *e);
void engine_image_remove(struct engine *engine, const char *ref, bool force,
			 engine_image_removed done, void *arg);

typedef void (*engine_image_steps_done)(void *arg, int status, const struct image_steps *steps,
					const struct err *e);
/* Gets an image's history. `platform` may be NULL. */
void engine_image_steps(struct engine *engine, const char *ref, const char *platform,
			engine_image_steps_done done, void *arg);
typedef void (*engine_images_used)(void *arg, int status, const struct image_usage *usage,
				   const struct err *e);
/* With `reclaimable`, it also asks a manager what a prune of all images must keep. */
void engine_image_usage(struct engine *engine, bool reclaimable, engine_images_used done,
			void *arg);
typedef void (*engine_images_pruned)(void *arg, int status, const struct image_pruned *pruned,
				     const struct err *e);
/* Removes unused images. The members of `options` are moved. */
void engine_image_prune(struct engine *engine, struct image_prune_options *options,
			engine_images_pruned done, void *arg);

/* The properties of an image that import or commit creates. */
struct engine_new_image {
	char *name;          /* NULL leaves it untagged */
	struct strs changes; /* see builder/dockerfile/changes.h */
	char *comment, *author;
	char *platform; /* import only: "os/arch[/variant]"; NULL means the host's */
};
extern const struct table engine_new_image_table;
/* Validates what can be checked before the image is created. Returns 0 or -EINVAL. */
int engine_new_image_check(const struct engine_new_image *m, struct err *err);
typedef void (*engine_image_made)(void *arg, int status, const char *id, const struct err *e);
/* Creates a single-layer image from the tar file in `fd`. Closes `fd` and moves `m`. */
void engine_image_import(struct engine *engine, int fd, struct engine_new_image *m,
			 engine_image_made done, void *arg);

/*
 * An archive that is streamed in chunks. Each chunk is produced on the thread pool on request, so a
 * slow reader blocks nothing. Opening one fails with -EAGAIN beyond LIMIT_ARCHIVES.
 */
struct engine_archive;
typedef void (*engine_archive_opened)(void *arg, int status, struct engine_archive *a,
				      const struct err *e);
/* `status` is 1 with a chunk, 0 at the end, or -errno. */
typedef void (*engine_archive_piece)(void *arg, int status, const struct buf *piece,
				     const struct err *e);
/* Requests the next chunk. Only one request may be outstanding. */
void engine_archive_next(struct engine_archive *a, engine_archive_piece done, void *arg);
/* Closes the archive, at any time. No more callbacks are made. */
void engine_archive_close(struct engine_archive *a);
/* Opens an archive of images. `names` (copied) and `platform` are as for image_saving_open(). */
void engine_image_save(struct engine *engine, const struct strs *names, const char *platform,
		       engine_archive_opened done, void *arg);

/* Opens an archive of all of a container's files, even while it runs. */
void engine_container_export(struct engine *engine, const struct container *c,
			     engine_archive_opened done, void *arg);
/*
 * Creates an image from a container's changes and settings. `m` is moved, and its platform is
 * ignored. `config`, which may be NULL, overrides the container's settings. If `pause` is set, the
 * container is paused while its files are read. `done` may be called synchronously.
 */
void engine_container_commit(struct engine *engine, const struct container *c,
			     struct engine_new_image *m, const struct container_config *config,
			     bool pause, engine_image_made done, void *arg);

/* ---- Networks ---- */

/* A local network, or an overlay that the managers have announced. */
struct engine_network {
	char *id;
	char *name;
	char *driver;  /* bridge, macvlan, ipvlan, host, null, overlay */
	char *warning; /* set only in the response to its creation; may be NULL */
	char *scope;   /* local, swarm */
	int64_t created_ns;
	struct network_spec spec;
	struct ipam ipam;            /* the effective configuration */
	bool borrowed;               /* its bridge already existed and belongs to the operator */
	bool addressed4, addressed6; /* the borrowed bridge already had an address in the subnet */
	uint32_t vni;
	struct engine_network_live *live; /* runtime state, private to agent/network */
};
extern const struct table engine_network_table;

typedef void (*engine_network_done)(void *arg, int status, const struct engine_network *n,
				    const struct err *e);
/* Validates a bridge, macvlan, ipvlan or config-only network without consulting the host. */
int engine_network_check(const struct network_spec *spec, struct err *e);
/* Creates a network of one of those kinds. `spec` is needed only during the call. */
void engine_network_create(struct engine *engine, const struct network_spec *spec,
			   engine_network_done done, void *arg);
/* Fails with -EBUSY while containers are connected, or -EPERM for a predefined network. */
void engine_network_remove(struct engine *engine, const char *ref, engine_done done, void *arg);
int engine_network_find(struct engine *engine, const char *ref, const struct engine_network **ret,
			struct err *err);
/* Returns all networks. The caller frees only the array. */
const struct engine_network **engine_networks(struct engine *engine, size_t *ret_n);

/*
 * Overlay state from the managers. These set this node's tunnel endpoint and ID, add or update a
 * network that its tasks use, and remove one.
 */
void engine_overlay_node(struct engine *engine, const char *data_addr, uint16_t data_port);
void engine_overlay_self(struct engine *engine, const char *node);
void engine_overlay_set(struct engine *engine, const struct network *n);
void engine_overlay_gone(struct engine *engine, const char *id);
/*
 * Prepares for the withdrawal of this node's tasks at a shutdown. Stores the peer tables one last
 * time, so that they still list them after a reboot, and keeps them reachable for one another.
 */
void engine_overlay_keep_last(struct engine *engine);
/*
 * Applies a full or incremental peer table. Returns -ESTALE if the increment or digest does not
 * match, in which case the caller must request the full table.
 */
int engine_overlay_peers(struct engine *engine, const struct session_peers *p);
/* Returns the version of this node's peer table for a network, or 0 if it has none. */
uint64_t engine_overlay_version(struct engine *engine, const char *id);
/* Sets the callback for when the kernel has applied a change, which may raise that version. */
void engine_overlay_watch(struct engine *engine, void (*applied)(void *arg, const char *id),
			  void *arg);

/* ---- Volumes ---- */

/* The label of a volume that was created without a name. */
#define VOLUME_ANONYMOUS "com.docker.volume.anonymous"

struct volume {
	char *name;
	int64_t created_ns;
	char *driver; /* "local", or the name of a plugin */
	char *scope;
	char *status; /* raw JSON from the plugin, or NULL */
	char *mountpoint;
	struct strmap labels, options;
	bool named;                 /* it was created with a name; stored, but not shown */
	bool anonymous;             /* it was created without a name */
	struct volume_usage *usage; /* NULL if not measured */
};
struct volume_usage {
	int64_t size;  /* bytes on disk */
	int64_t users; /* number of containers that use it */
};
extern const struct table volume_table;
struct volumes {
	struct volume *v;
	size_t n;
};
struct volumes_removed {
	struct strs names;
	int64_t bytes;
};

typedef void (*engine_volumes_got)(void *arg, int status, const struct volumes *found,
				   const struct err *e);
typedef void (*engine_volumes_removed)(void *arg, int status, const struct volumes_removed *removed,
				       const struct err *e);
/* Lists the local volumes, sorted by name. engine_plugins.h has those of plugins. */
void engine_volumes(struct engine *engine, engine_volumes_got done, void *arg);
/* Lists the local volumes with their usage. Shares a queue with engine_container_sizes(). */
void engine_volumes_measure(struct engine *engine, engine_volumes_got done, void *arg);
/* Gets one volume, or fails with -ENOENT. */
void engine_volume_get(struct engine *engine, const char *name, engine_volumes_got done, void *arg);
/*
 * Creates a volume with the name, driver, labels and options of `spec` (copied). A missing name is
 * generated. If the volume exists, it is returned unchanged.
 */
void engine_volume_create(struct engine *engine, const struct volume *spec, engine_volumes_got done,
			  void *arg);
/* Returns whether containers use the volume. Appends their IDs to `ret` unless it is NULL. */
bool engine_volume_users(struct engine *engine, const char *name, struct strs *ret);
/* Removes the local volumes in `names` that no container uses. */
void engine_volumes_remove(struct engine *engine, const struct strs *names,
			   engine_volumes_removed done, void *arg);

/* ---- Events ---- */

struct engine_event {
	const char *type; /* container, image, network, service, node, … */
	const char *action;
	const char *id;
	const char *scope; /* local, swarm */
	int64_t time_ns;
	const struct strmap *attributes;
	const char *stack; /* not shown: the stack of a stored object or ""; NULL for the host */
};
/* Returns whether the event reports a container's start, exit or change of health. */
static inline bool engine_event_is_state(const struct engine_event *ev)
{
	static const char health[] = "health_status";

	return strcmp(ev->type, "container") == 0 &&
	       (strcmp(ev->action, "die") == 0 || strcmp(ev->action, "start") == 0 ||
		strncmp(ev->action, health, sizeof health - 1) == 0);
}
struct engine_watch {
	void (*event)(void *arg, const struct engine_event *ev);
	/*
	 * Called when c->awaits_listener is cleared, PHASE_RELEASING begins, or c->readiness or
	 * the failure of a probe changes. May be NULL.
	 */
	void (*ready)(void *arg, const struct container *c);
	void *arg;
	struct engine_watch *prev, *next; /* private to the engine */
};
void engine_watch_add(struct engine *engine, struct engine_watch *w);
void engine_watch_remove(struct engine *engine, struct engine_watch *w);
/* Delivers an event to all watchers and keeps a copy among the last LIMIT_EVENTS. */
void engine_event(struct engine *engine, const struct engine_event *ev);
/* Calls the `ready` callback of every watcher. */
void engine_notify_ready(struct engine *engine, const struct container *c);
/* Calls `cb` for each retained event, oldest first. */
void engine_events_each(struct engine *engine, void (*cb)(void *arg, const struct engine_event *ev),
			void *arg);

/* ---- The host ---- */

/* Fills `ret` with borrowed data, which is valid until the next call. */
struct engine_info {
	const char *data_root;
	const char *id; /* engine ID, generated on the first start */
	size_t running, paused, stopped, total;
	const struct strs *labels;
	const struct strs *warnings;
	const char *bypassed; /* names the firewalls that published ports bypass, or is NULL */
	const struct generics *generic;    /* resources that tasks can reserve; may be NULL */
	const struct strs *volume_drivers; /* "local" and the plugins; may be NULL */
};
void engine_info(struct engine *engine, struct engine_info *ret);
/* Returns whether tasks can have user namespaces here. The first call probes the host. */
bool engine_has_userns(struct engine *engine);
