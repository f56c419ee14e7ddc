/*
 * What the daemon knows of a container beyond what is stored. Every file of this room stands on it.
 * The loop thread's alone.
 */
#pragma once

#include <stdatomic.h>
#include <stdbool.h>
#include <uv.h>

#include "agent/container/container_attach.h"
#include "agent/engine/engine_impl.h"
#include "base/db/db.h"

struct exec_live;
struct link;
struct op;
struct sync_waiter;
struct walk;

/* This room's part of the engine. */
struct containers {
	struct db *db;
	bool checkpointing;
	bool syncing;                     /* an fsync of the database is in progress */
	struct sync_waiter *sync_waiters; /* for the next one */
	struct attaches
		leaving; /* clients of removed containers, until they have all of the output */
	struct exec_live *execs; /* by id */
	struct walk *walks;      /* the first one runs */
	_Atomic uint64_t starts; /* how many containers have been started */
};

struct container_live {
	struct engine *engine;
	struct container *c;
	struct container_entry entry;
	bool unsynced; /* it is durable, and its record has changed since a sync was requested */
	bool removed;
	bool removing;    /* it is being removed by force, and still runs */
	bool removal_due; /* the caller has given up; it is removed when it ends */

	struct op *ops, **ops_end; /* the first one runs */
	struct link *link;         /* to its shim, while there is one */
	char *group;               /* its control group; NULL before its first start */
	bool dirty; /* it has a runtime directory or endpoints, which are to be given back */
	struct op *exit_op; /* the operation that waits for its end */
	void (*exit_then)(struct op *op);
	bool killing;           /* SIGKILL was sent */
	bool freezing, thawing; /* a job of container_pause.c is under way */
	bool thaw_after;        /* a signal that ends it came while it was being frozen */
	bool restoring;         /* its shim is being looked for, after a start of the daemon */
	bool lost;              /* its shim is gone, and its end is being looked into */

	uv_timer_t timer; /* the grace period of a stop, or the delay of a restart */
	bool timer_open;
	bool restarting; /* the timer is that delay */
	int64_t restart_delay_ms;

	struct engine_wait *waits;
	struct attaches attaches;
	struct engine_logs *logs;

	int pidfd;               /* of its init while it runs, else -1 */
	struct exec_live *execs; /* processes executed in it, oldest first */
	size_t n_execs;
	struct monitor *monitor; /* checks its health while it runs; container_health.c's own */
	struct sampler *sampler; /* while somebody follows its statistics */
	struct oom_watch *oom;   /* while it runs, if its memory is limited */
	bool mounted;            /* the event that its volumes are in use was sent */
};

/* ---- container_live.c ---- */

struct container_live *live_new(struct engine *e, struct container *c);
/* Memory and handles go when nothing refers to it any more. */
void live_free(struct container_live *l);
/* From now on nobody finds it. */
void live_hide(struct container_live *l);
/* The control group that it runs in, or would run in; free() it. */
char *container_group(const struct container_live *l);
/* One timer for each container. */
void live_timer_start(struct container_live *l, uv_timer_cb cb, uint64_t ms);
void live_timer_stop(struct container_live *l);
void live_timer_close(struct container_live *l);

/* "DIR/containers/ID"; free() them. */
char *container_data_dir(const struct engine *e, const char *id);
char *container_run_dir(const struct engine *e, const char *id);

/* Tells those who watch events. `extra` (may be NULL) is one more attribute. */
void container_event(struct container_live *l, const char *action, const char *extra,
		     const char *value);
/* The same with any number of attributes, or NULL for none. */
void container_event_with(struct container_live *l, const char *action, const struct strmap *extra);

/* ---- container_store.c ---- */

int containers_load(struct engine *e, struct err *err);
int container_store(struct container_live *l, struct err *err);
/* The same, but a failure is only logged. */
void container_save(struct container_live *l);
void container_forget(struct container_live *l);
/* Whether the database has it, even if it cannot be read. */
bool container_is_stored(const struct engine *e, const char *id);

/* ---- container_sync.c ---- */

/*
 * Returns whether changes to the container must survive power loss once they are acknowledged.
 * Those of tasks need not, because the agent reconciles them.
 */
bool container_is_durable(const struct container *c);
/* Calls `done` once everything that was stored before this call is durable. */
void containers_sync(struct engine *e, engine_done done, void *arg);

/* ---- container_names.c ---- */

/* A random name that is free. */
char *container_name_choose(struct engine *e);
int container_name_check(struct engine *e, const char *name, struct err *err);
