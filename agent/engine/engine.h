/*
 * The engine of one host: its containers, images, volumes, networks and events. Everything here
 * belongs to the loop thread. What takes time is answered later by a callback, never from within
 * the call. Containers live in their shims, so this daemon may stop, die or be replaced at any
 * moment. Called by the API's handlers and, through agent/worker/runner.h, by the worker. Of
 * clusters it knows only the overlays that it is told of.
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
	const char *shim_path; /* of shoal-shim */
	const char *init_path; /* of shoal-init, which is mounted into containers */
	bool init;             /* containers that do not say whether they want an init have one */
	const struct generics *generic; /* for info; may be NULL */
	const char *cgroup_parent;      /* "/shoal" */
	const char *bridge; /* device of the network "bridge"; "none": there is no such network */
	const struct network_config *network; /* may be NULL */
	uint16_t data_port;                   /* UDP port of overlays; 0: 4789 */
	const struct strs *labels;
	struct dns_config dns; /* of containers that have none of their own; borrowed */
};

/* 0 or a negative errno with the reason. `e` is NULL on success. */
typedef void (*engine_done)(void *arg, int status, const struct err *e);

/*
 * Opens the databases, removes what a crash has left, and finds its containers again. It blocks, so
 * only at the start of the daemon. -EBUSY: another daemon uses this data root.
 */
int engine_open(struct engine **ret, const struct engine_config *config, struct err *e);
/* Ends streams, waits for what is under way, then calls `done`. Containers run on. */
void engine_close(struct engine *e, void (*done)(void *arg), void *arg);

uv_loop_t *engine_loop(struct engine *e);

/* ---- Containers ---- */

enum container_status_kind {
	CONTAINER_CREATED,
	CONTAINER_RUNNING,
	CONTAINER_RESTARTING, /* waits for the delay of its restart policy */
	CONTAINER_REMOVING,
	CONTAINER_EXITED,
	CONTAINER_DEAD, /* its removal failed half-way */
};
/* "created", "running", … as they are stored. Users see container_state_name(). */
extern const char *const container_status_names[CONTAINER_DEAD + 1];

struct container_mount {
	char *type; /* bind, volume, tmpfs */
	char *name; /* of a volume */
	char *source;
	char *destination;
	char *driver;
	char *mode;
	bool rw;
	char *propagation;
};
extern const struct table container_mount_table;

/* A container as it is stored and shown. It is the engine's; others only read it. */
struct container {
	char *id;   /* 64 hex */
	char *name; /* without the leading slash */
	int64_t created_ns;
	char *path; /* the program, and its arguments */
	struct strs args;
	char *image_id;                 /* "sha256:…" */
	struct container_config config; /* the user's settings laid over the image's */
	struct host_config host;
	struct networking_config networks;  /* by name: what was asked for, and what it has */
	MAP_OF(struct port_bindings) ports; /* "80/tcp" and where it is published, while it runs */
	struct strmap
		addresses; /* by the network's id: its next run gets them again if they are free */
	LIST_OF(struct container_mount) mounts;
	char *log_path;
	char *hostname_path;
	char *hosts_path;
	char *resolv_path;
	char *platform;
	char *task; /* the cluster's task that it belongs to; NULL: a user's own */
	bool files; /* it has secrets or configs of the swarm, so only the swarm starts it */

	enum container_status_kind status;
	bool oom_killed;
	int64_t pid;
	int32_t exit_code;
	char *error;
	int64_t started_ns;
	int64_t finished_ns;
	int64_t restart_count;
	struct health *health; /* NULL: it has no health check, or was never started */
	bool stopped_by_user;  /* its restart policy does not start it again */
	bool starts_again;     /* it is being restarted, so its end is not final */
	bool volumes_go;       /* it is removed together with the volumes that were made for it */
	bool tmpfs_as_image;  /* false in containers of releases whose tmpfs mounts were open to all
			       */
	bool paused;          /* it runs, but is frozen; not stored, since the freezer knows */
	bool awaits_listener; /* see agent/network/overlay/mesh_await.h; not stored */

	struct container_live *live; /* what is not stored; agent/container's own */
};
extern const struct table container_table;
/* "paused", or the name of its status. */
const char *container_state_name(const struct container *c);
/* "healthy", "unhealthy", "starting", or "none". */
const char *container_health_name(const struct container *c);

/* A secret or config of a task as a file in its container. */
struct engine_file {
	char *target; /* absolute path */
	uint32_t uid, gid, mode;
	void *data; /* secret_new() */
	size_t n;
};
struct engine_files {
	LIST_OF(struct engine_file) list;
};
/* NULL is allowed. */
void engine_files_free(struct engine_files *f);

/* An overlay endpoint that the managers have given a task. */
struct engine_endpoint {
	char *network;         /* id of an overlay that engine_overlay_set() brought */
	struct strs addresses; /* CIDR */
	struct strs aliases;
};

struct engine_create {
	struct container_create *spec; /* taken */
	const char *name;              /* NULL or "": chosen */
	const char *platform;          /* NULL: any */
	const char *task;              /* NULL: a user's own */
	const char *image_id; /* used in place of the image that `spec` names; may be NULL */
	bool files;           /* it is only ever started with files of the swarm */
	const struct engine_endpoint *endpoints; /* a task's; copied */
	size_t n_endpoints;
};

/* On success `c` is the container; `warnings` live during the call. */
typedef void (*engine_created)(void *arg, int status, const struct container *c,
			       const struct strs *warnings, const struct err *e);

/*
 * Makes a container: checks, image, writable layer, files. Nothing runs. -ENOENT "No such image",
 * -EEXIST for a name that is taken, -EINVAL, or -ENOSYS for a setting that is not supported, by its
 * name.
 */
void engine_container_create(struct engine *e, const struct engine_create *create,
			     engine_created done, void *arg);
/*
 * -EALREADY in `done` when it runs already. If the program cannot be executed (-ENOEXEC), the
 * container's exit code is set.
 */
void engine_container_start(struct engine *e, struct container *c, engine_done done, void *arg);
/*
 * The same for a task's container. `files` (NULL: none) are taken, and wiped once the container has
 * them.
 */
void engine_container_start_files(struct engine *e, struct container *c, struct engine_files *files,
				  engine_done done, void *arg);
#define ENGINE_GRACE_OWN INT64_MIN
/*
 * Signal 0 is its own stop signal. The grace period is in seconds; negative: for ever;
 * ENGINE_GRACE_OWN: its own (10). `done` comes when it has ended. If it is being stopped already,
 * the shorter grace period counts.
 */
void engine_container_stop(struct engine *e, struct container *c, int signal, int64_t grace_s,
			   engine_done done, void *arg);
/*
 * Stops and starts it as one operation: nothing else happens to it in between, and --rm is ignored.
 */
void engine_container_restart(struct engine *e, struct container *c, int signal, int64_t grace_s,
			      engine_done done, void *arg);
/* -ESRCH (409) when it does not run. */
void engine_container_kill(struct engine *e, struct container *c, int signal, engine_done done,
			   void *arg);
/* -EBUSY while it runs, unless `force`. */
void engine_container_remove(struct engine *e, struct container *c, bool force, bool volumes,
			     engine_done done, void *arg);
void engine_container_resize(struct engine *e, struct container *c, int rows, int cols,
			     engine_done done, void *arg);
/*
 * Freezes all its processes, or lets them go on. -ESRCH if it does not run, -EBUSY if it is
 * restarting or is in that state already. A signal that ends a container also thaws it.
 */
void engine_container_pause(struct engine *e, struct container *c, bool frozen, engine_done done,
			    void *arg);
/*
 * Changes limits and restart policy, at once and for later starts; either all of it or nothing.
 * `changes` is copied; what is 0 or empty stays as it is. -EBUSY (409) for what does not go with
 * the present settings, -EINVAL, or the kernel's error for a running container.
 */
void engine_container_update(struct engine *e, struct container *c,
			     const struct host_config *changes, engine_done done, void *arg);
int engine_container_rename(struct engine *e, struct container *c, const char *name,
			    struct err *err);

/*
 * What the host's ps prints about a container's processes. Each row has at most as many cells as
 * there are titles.
 */
struct top_row {
	struct strs cells;
};
struct container_top {
	struct strs titles;
	LIST_OF(struct top_row) rows;
};
typedef void (*engine_topped)(void *arg, int status, const struct container_top *top,
			      const struct err *e);
/*
 * `args` (copied; NULL or "": "-ef") are for ps. -ESRCH if it does not run, -EBUSY if it is
 * restarting, -EINVAL for arguments that ps refuses, or that hide the processes' ids.
 */
void engine_container_top(struct engine *e, struct container *c, const char *args,
			  engine_topped done, void *arg);
/* By id, name (with or without "/"), or a prefix of the id. -ENOENT, -EINVAL: ambiguous. */
int engine_container_find(struct engine *e, const char *ref, struct container **ret,
			  struct err *err);
struct container *engine_container_of_task(struct engine *e, const char *task);
/* All, newest first, in one array (free it); the containers are the engine's. */
struct container **engine_containers(struct engine *e, size_t *ret_n);

enum engine_wait_for { WAIT_NOT_RUNNING, WAIT_NEXT_EXIT, WAIT_REMOVED };
/* Waits like POST /containers/{id}/wait. `done` comes once, with the exit code and the error. */
struct engine_wait;
typedef void (*engine_waited)(void *arg, int exit_code, const char *error);
struct engine_wait *engine_wait(struct engine *e, struct container *c, enum engine_wait_for what,
				engine_waited done, void *arg);
/* Only before `done`, which does not come any more. */
void engine_wait_cancel(struct engine_wait *w);

/* ---- Streams of a container ---- */

/*
 * Attaching: output is given as it comes (framing is the API's part), input is passed on. The
 * callbacks come from the loop. `end` is the last one: the container has ended and all of its
 * output was given, or, with `cut`, some of it was lost.
 */
struct engine_attach;
struct engine_attach_ops {
	/* false: no more for now, until engine_attach_resume(). */
	bool (*output)(void *arg, int stream, const void *p, size_t n);
	void (*end)(void *arg, bool cut);
	/* There is room for input again. */
	void (*drain)(void *arg);
};
#define ENGINE_STDIN 1
#define ENGINE_STDOUT 2
#define ENGINE_STDERR 4
/* For a container that is created or runs. The streams begin when the program starts. */
struct engine_attach *engine_attach(struct engine *e, struct container *c, unsigned streams,
				    const struct engine_attach_ops *ops, void *arg,
				    struct err *err);
/* 0; 1: it was taken, but wait for `drain` before writing more; -EPIPE. */
int engine_attach_write(struct engine_attach *a, const void *p, size_t n);
void engine_attach_close_stdin(struct engine_attach *a);
void engine_attach_resume(struct engine_attach *a);
/* No callback follows. */
void engine_attach_close(struct engine_attach *a);
/* The same for a client that typed its detach keys, which is an event. */
void engine_attach_detach(struct engine_attach *a);

/* ---- Processes executed in a container ---- */

enum exec_status { EXEC_CREATED, EXEC_RUNNING, EXEC_ENDED };

/*
 * A process that was executed in a container, or will be. It is the engine's; others only read it.
 * It is forgotten with its container, or some time after its end (LIMIT_EXECS, LIMIT_EXEC_KEPT_MS).
 */
struct engine_exec {
	char *id;        /* 64 hex */
	char *container; /* its id */
	struct exec_config config;
	enum exec_status status;
	int64_t pid; /* as the host counts; 0 before the start; it stays after the end */
	int32_t exit_code;
	int64_t finished_ns;
	bool probe; /* of a health check: not listed, and forgotten at its end */
};
extern const struct table engine_exec_table;

/*
 * `config` is moved. -EINVAL: there is nothing to execute; -ESRCH (409): the container does not
 * run; -EBUSY: LIMIT_EXECS of its processes run already.
 */
int engine_exec_create(struct engine *e, struct container *c, struct exec_config *config,
		       struct engine_exec **ret, struct err *err);
int engine_exec_find(struct engine *e, const char *id, struct engine_exec **ret, struct err *err);
/*
 * Whether it can be started: 0, -EALREADY if it was started before, -ESRCH if its container has
 * stopped.
 */
int engine_exec_check(struct engine *e, const struct engine_exec *x, struct err *err);
/* Only before its start. `end` comes when it has ended and all of its output was given. */
struct engine_attach *engine_exec_attach(struct engine *e, struct engine_exec *x, unsigned streams,
					 const struct engine_attach_ops *ops, void *arg,
					 struct err *err);
/*
 * Executes it. `done` comes when it runs. -ENOEXEC: it cannot be executed (exit_code is 126 or 127
 * then). After a failure, `done` comes before the clients' `end`.
 */
void engine_exec_start(struct engine *e, struct engine_exec *x, engine_done done, void *arg);
/* Sets the size of its terminal, also before the start. -ESRCH if it has ended. */
void engine_exec_resize(struct engine *e, struct engine_exec *x, int rows, int cols,
			engine_done done, void *arg);
/* Adds to `ret` the ids of the processes executed in a container, oldest first. */
void engine_exec_ids(const struct container *c, struct strs *ret);

struct engine_logs_options {
	bool follow, out, err;
	int64_t tail;     /* lines; negative: all */
	int64_t since_ns; /* 0: from the start */
	int64_t until_ns; /* 0: no end */
};
struct engine_logs;
struct engine_logs_ops {
	/* What the log options have added to the next entry: "a=1,b=2". May be NULL. */
	void (*details)(void *arg, const char *text);
	/* One entry. false: it was taken, but no more for now, until engine_logs_resume(). */
	bool (*entry)(void *arg, int stream, int64_t time_ns, const char *p, size_t n);
	/* `e` is NULL unless something failed. The owner closes it, now or later. */
	void (*end)(void *arg, const struct err *e);
	/* For followers, once: all that was there at first has been given. May be NULL. */
	void (*caught_up)(void *arg);
};
struct engine_logs *engine_logs(struct engine *e, struct container *c,
				const struct engine_logs_options *options,
				const struct engine_logs_ops *ops, void *arg, struct err *err);
void engine_logs_resume(struct engine_logs *l);
void engine_logs_close(struct engine_logs *l);

/* ---- What a container uses ---- */

struct container_size {
	char *id;
	int64_t rw;   /* bytes of the files in its writable layer */
	int64_t root; /* the same, and those of its image */
};
struct container_sizes {
	LIST_OF(struct container_size)
	list; /* in the order of the request, without those that are gone */
};
extern const struct table container_sizes_table;
typedef void (*engine_sized)(void *arg, int status, const struct container_sizes *sizes,
			     const struct err *e);
/*
 * Measures containers (full ids, copied). One request runs at a time, one container after the
 * other, since a walk takes as long as there are files. -EAGAIN beyond LIMIT_WALKS requests.
 */
void engine_container_sizes(struct engine *e, const struct strs *ids, engine_sized done, void *arg);

/* file_changes_next() reads the records. `done` may take the buffer. */
typedef void (*engine_compared)(void *arg, int status, struct buf *changes, const struct err *e);
/*
 * What it has changed of its image's files, also while it runs. It takes turns with
 * engine_container_sizes(), and fails like that or like snapshot_changes().
 */
void engine_container_changes(struct engine *e, const struct container *c, engine_compared done,
			      void *arg);

struct engine_net_use {
	char name[16]; /* of the interface in the container */
	uint64_t rx_bytes, rx_packets, rx_errors, rx_dropped;
	uint64_t tx_bytes, tx_packets, tx_errors, tx_dropped;
};
struct engine_sample {
	bool running; /* false: nothing else is set */
	bool v2;
	int64_t read_ns;
	uint64_t system_ns; /* what all processors of the host have done since it was started */
	uint32_t cpus;
	uint64_t host_memory; /* bytes */
	struct cgroup_stats use;
	struct cgroup_io io;
	struct engine_net_use nets[LIMIT_STATS_NETS];
	size_t n_nets;
};
/*
 * Gives a sample soon, then one a second, the same to all clients of a container. `end` comes when
 * the container is removed or the daemon stops; close it then or before. -EAGAIN beyond
 * LIMIT_STATS_CLIENTS.
 */
struct engine_stats;
struct engine_stats_ops {
	void (*sample)(void *arg, const struct engine_sample *s);
	void (*end)(void *arg);
};
struct engine_stats *engine_stats(struct engine *e, struct container *c,
				  const struct engine_stats_ops *ops, void *arg, struct err *err);
/* No callback follows. May be called from within one. */
void engine_stats_close(struct engine_stats *s);

/*
 * What a task's container has used since it was made. `known` is false if it ended before it was
 * read.
 */
struct container_use {
	char *task, *container;
	bool known;
	int64_t mono_ns; /* when it was read, by the monotonic clock */
	uint64_t cpu_ns;
	uint64_t memory; /* bytes, without page cache that could be dropped */
};
struct container_uses {
	struct container_use *v;
	size_t n;
};
typedef void (*engine_used)(void *arg, const struct container_uses *uses);
/*
 * Reads this for those of the tasks (ids, copied) that run, in one job. The answer lives during
 * `done`.
 */
void engine_container_uses(struct engine *e, const struct strs *tasks, engine_used done, void *arg);

/* ---- Images: see runtime/image/store/store.h, here on the pool ---- */

/* `loaded` lives during the call. `fd` is read and closed; a file without a name is emptied. */
typedef void (*engine_loaded)(void *arg, int status, const struct image_loaded *loaded,
			      const struct err *e);
void engine_image_load(struct engine *e, int fd, const char *platform, engine_loaded done,
		       void *arg);
typedef void (*engine_images_listed)(void *arg, int status, const struct image_list *list,
				     const struct err *e);
/* The members of `filters` are moved. */
void engine_image_list(struct engine *e, struct image_filters *filters, engine_images_listed done,
		       void *arg);
typedef void (*engine_image_got)(void *arg, int status, const struct image *image,
				 const struct err *e);
void engine_image_get(struct engine *e, const char *ref, engine_image_got done, void *arg);
/* Answers with the keys of `names` and the id of the image that each stands for; "" for none. */
typedef void (*engine_images_named)(void *arg, int status, const struct strmap *ids,
				    const struct err *e);
void engine_image_ids(struct engine *e, const struct strmap *names, engine_images_named done,
		      void *arg);
void engine_image_tag(struct engine *e, const char *source, const char *target, engine_done done,
		      void *arg);
typedef void (*engine_image_removed)(void *arg, int status, const struct image_removed *removed,
				     const struct err *e);
void engine_image_remove(struct engine *e, const char *ref, bool force, engine_image_removed done,
			 void *arg);

typedef void (*engine_image_stepped)(void *arg, int status, const struct image_steps *steps,
				     const struct err *e);
/* How an image came about; `platform` may be NULL. */
void engine_image_steps(struct engine *e, const char *ref, const char *platform,
			engine_image_stepped done, void *arg);
typedef void (*engine_images_used)(void *arg, int status, const struct image_usage *usage,
				   const struct err *e);
void engine_image_usage(struct engine *e, engine_images_used done, void *arg);
/* Lives during the call. */
typedef void (*engine_images_pruned)(void *arg, int status, const struct image_pruned *pruned,
				     const struct err *e);
/* `options` is taken: its members are moved. */
void engine_image_prune(struct engine *e, struct image_prune_options *options,
			engine_images_pruned done, void *arg);

/* What import and commit say of the image that they make. */
struct engine_making {
	char *name;          /* NULL: none */
	struct strs changes; /* see runtime/image/dockerfile/dockerfile_config.h */
	char *comment, *author;
	char *platform; /* import: "os/arch[/variant]", NULL: this machine's */
};
extern const struct table engine_making_table;
/* Whether all that can be judged before the image is made. 0 or -EINVAL. */
int engine_making_check(const struct engine_making *m, struct err *err);
typedef void (*engine_image_made)(void *arg, int status, const char *id, const struct err *e);
/* An image of one layer, the tar in `fd`, which is closed; `m` is moved. */
void engine_image_import(struct engine *e, int fd, struct engine_making *m, engine_image_made done,
			 void *arg);

/*
 * An archive that the engine gives out piece by piece, each made on the pool when it is asked for:
 * however slow its reader is, nothing waits for it. No more than LIMIT_ARCHIVES at once: -EAGAIN.
 */
struct engine_archive;
typedef void (*engine_archive_opened)(void *arg, int status, struct engine_archive *a,
				      const struct err *e);
/* Status 1 and a piece, which lives during the call; 0 at the end; or -errno. */
typedef void (*engine_archive_piece)(void *arg, int status, const struct buf *piece,
				     const struct err *e);
/* One piece at a time. */
void engine_archive_next(struct engine_archive *a, engine_archive_piece done, void *arg);
/* At any time; no callback follows. */
void engine_archive_close(struct engine_archive *a);
/* `names` (copied) and `platform` as image_saving_open(). */
void engine_image_save(struct engine *e, const struct strs *names, const char *platform,
		       engine_archive_opened done, void *arg);

/* All files of a container, also while it runs. */
void engine_container_export(struct engine *e, const struct container *c,
			     engine_archive_opened done, void *arg);
/*
 * An image of what a container has written and how it is run; `m` is moved, its platform does not
 * count. `config` (or NULL) goes before the container's own settings. `pause`: frozen while its
 * files are read. `done` may come at once.
 */
void engine_container_commit(struct engine *e, const struct container *c, struct engine_making *m,
			     const struct container_config *config, bool pause,
			     engine_image_made done, void *arg);

/* ---- Networks ---- */

/* A network of this host, or one that the managers have told of. */
struct engine_network {
	char *id;
	char *name;
	char *driver;  /* bridge, macvlan, ipvlan, host, null, overlay */
	char *warning; /* only in the answer to its creation; NULL: none */
	char *scope;   /* local, swarm */
	int64_t created_ns;
	struct network_spec spec;
	struct ipam ipam;            /* as it is in use */
	bool borrowed;               /* its bridge was there before it, and is the operator's */
	bool addressed4, addressed6; /* that had an address in the subnet then */
	uint32_t vni;
	struct engine_network_live *live; /* agent/network/network*.c's own */
};
extern const struct table engine_network_table;

typedef void (*engine_network_done)(void *arg, int status, const struct engine_network *n,
				    const struct err *e);
/* Judges a bridge, macvlan, ipvlan or configuration network, as far as no host is needed for that.
 */
int engine_network_check(const struct network_spec *spec, struct err *e);
/* Makes such a one; `spec` is read during the call. */
void engine_network_create(struct engine *e, const struct network_spec *spec,
			   engine_network_done done, void *arg);
/* -EBUSY while containers are in it, -EPERM for the predefined ones. */
void engine_network_remove(struct engine *e, const char *ref, engine_done done, void *arg);
int engine_network_find(struct engine *e, const char *ref, const struct engine_network **ret,
			struct err *err);
const struct engine_network **engine_networks(struct engine *e, size_t *ret_n); /* free the array */

/*
 * What the managers tell of overlays: this node's end of the tunnels (`data_addr`); a network that
 * tasks of this node are in; that it was removed; and its table, as a whole or as a difference.
 */
void engine_overlay_node(struct engine *e, const char *data_addr, uint16_t data_port);
void engine_overlay_self(struct engine *e, const char *node); /* this node's id */
void engine_overlay_set(struct engine *e, const struct network *n);
void engine_overlay_gone(struct engine *e, const char *id);
/* Stores the tables for the last time: the next boot is to find this node's tasks in them. */
void engine_overlay_keep_last(struct engine *e);
/* 0, or -ESTALE: the difference or the digest does not fit, so ask for the whole table. */
int engine_overlay_peers(struct engine *e, const struct session_peers *p);
/* The version of this node's table of a network; 0: it has none. */
uint64_t engine_overlay_version(struct engine *e, const char *id);
/* Sets who is told when that version may have risen, because the kernel has taken a change. */
void engine_overlay_watch(struct engine *e, void (*applied)(void *arg, const char *id), void *arg);

/* ---- Volumes ---- */

#define VOLUME_ANONYMOUS                                                         \
	"com.docker.volume.anonymous" /* the label of a volume that nobody named \
				       */

struct volume {
	char *name;
	int64_t created_ns;
	char *driver; /* local */
	char *scope;
	char *mountpoint;
	struct strmap labels, options;
	bool named;                 /* its maker gave it a name; stored, but not shown */
	bool anonymous;             /* it was made without a name */
	struct volume_usage *usage; /* NULL: not measured */
};
struct volume_usage {
	int64_t size;  /* bytes of the disk */
	int64_t users; /* containers that have it */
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

/* The list lives during the call. */
typedef void (*engine_volumes_got)(void *arg, int status, const struct volumes *found,
				   const struct err *e);
typedef void (*engine_volumes_gone)(void *arg, int status, const struct volumes_removed *removed,
				    const struct err *e);
/* All, by name. */
void engine_volumes(struct engine *e, engine_volumes_got done, void *arg);
/* The same with what each takes: as long as there are files, and in turn with container sizes. */
void engine_volumes_measure(struct engine *e, engine_volumes_got done, void *arg);
/* One, or -ENOENT. */
void engine_volume_get(struct engine *e, const char *name, engine_volumes_got done, void *arg);
/*
 * Makes a volume with the name, labels and options of `spec` (copied); without a name it gets one.
 * A volume that exists already is the answer.
 */
void engine_volume_create(struct engine *e, const struct volume *spec, engine_volumes_got done,
			  void *arg);
/* Whether containers use it. Their ids are added to `ret` (NULL: not wanted). */
bool engine_volume_users(struct engine *e, const char *name, struct strs *ret);
/* Removes those of `names` that no container uses. */
void engine_volumes_remove(struct engine *e, const struct strs *names, engine_volumes_gone done,
			   void *arg);

/* ---- Events ---- */

struct engine_event {
	const char *type; /* container, image, network, service, node, … */
	const char *action;
	const char *id;
	const char *scope; /* local, swarm */
	int64_t time_ns;
	const struct strmap *attributes;
};
/* Whether a container has started or ended, or its health has changed. */
static inline bool engine_event_is_state(const struct engine_event *ev)
{
	static const char health[] = "health_status";

	return strcmp(ev->type, "container") == 0 &&
	       (strcmp(ev->action, "die") == 0 || strcmp(ev->action, "start") == 0 ||
		strncmp(ev->action, health, sizeof health - 1) == 0);
}
struct engine_watch {
	void (*event)(void *arg, const struct engine_event *ev);
	/* May be NULL. c->awaits_listener has ended, which is no event for clients. */
	void (*ready)(void *arg, const struct container *c);
	void *arg;
	struct engine_watch *prev, *next; /* the engine's */
};
void engine_watch_add(struct engine *e, struct engine_watch *w);
void engine_watch_remove(struct engine *e, struct engine_watch *w);
/* Tells those who watch events, and keeps it among the last LIMIT_EVENTS. `ev` is copied. */
void engine_event(struct engine *e, const struct engine_event *ev);
/* Calls their `ready`. */
void engine_notify_ready(struct engine *e, const struct container *c);
/* The events that are kept, oldest first. */
void engine_events_each(struct engine *e, void (*cb)(void *arg, const struct engine_event *ev),
			void *arg);

/* ---- The host ---- */

struct engine_info {
	const char *data_root;
	const char *id; /* of this engine, made at its first start */
	size_t running, paused, stopped, total;
	int cgroup_version; /* 1 or 2 */
	const struct strs *labels;
	const struct strs *warnings;
	const struct generics *generic; /* generic resources that tasks can reserve; NULL: none */
};
void engine_info(struct engine *e, struct engine_info *ret);
