/*
 * What the rooms of the agent share of the engine: its settings, the loop's queue, what has to end
 * before it can close, and which containers there are. Each room keeps the rest in a part of its
 * own, to which this only points. The loop thread's alone.
 */
#pragma once

#include <stdbool.h>
#include <uv.h>

#include "agent/engine/engine.h"
#include "agent/engine/job.h"
#include "base/hash.h"
#include "base/limits/engine.h"

struct containers;    /* agent/container's own */
struct networks;      /* agent/network's own */
struct pulls;         /* agent/image's own */
struct share;         /* agent/share's own */
struct volume_claims; /* agent/volume's own */

/* Called once, on the loop, never from within engine_defer(). */
struct deferred {
	void (*run)(struct deferred *d);
	struct deferred *next;
};

/* An event that is kept, and its copies of the strings. */
struct kept_event {
	struct engine_event event;
	struct strmap attributes;
};

/* One container among those of the host: see container_index.c. */
struct container_entry {
	struct container *c;
	bool created; /* it is found by its id and listed; before that, only its name is taken */
	UT_hash_handle hh_id, hh_name;
};

struct engine {
	struct engine_config config; /* its strings are the engine's own copies */
	struct strs labels;
	struct strs warnings;
	char *id;
	int cgroup_version;

	int lock;        /* on the data root */
	int shim_binary; /* see shim_binary_open() */
	struct image_store *images;
	struct volume_claims *volumes;
	struct networks *networks;
	struct containers *containers;
	struct pulls *pulls;
	struct share *share;

	struct container_entry *by_id;   /* those that are created */
	struct container_entry *by_name; /* also those that are being created */

	uv_async_t wake;
	struct deferred *deferred, **deferred_end;

	struct kept_event events[LIMIT_EVENTS];
	size_t events_at, n_events; /* oldest, number */
	unsigned n_archives;        /* that are being given out */
	struct job_queue long_jobs;
	struct engine_watch *watches, *watch_next; /* the next one of a walk under way */

	unsigned holds; /* jobs, handles and operations that engine_close() waits for */
	bool closing, let_go;
	void (*idle)(struct engine *e); /* called while it closes, when nothing holds it any more */
	void (*closed)(void *arg);
	void *closed_arg;
};

/* ---- engine.c ---- */

/* Whoever will come back to the engine later holds it. It closes once the last has released it. */
void engine_hold(struct engine *e);
void engine_release(struct engine *e);
/* Runs `d` soon, from the loop. */
void engine_defer(struct engine *e, struct deferred *d);
/* Starts `j` in the given mode on the engine's loop, with the engine's queue for long jobs. */
void engine_job_start(struct engine *e, struct job *j, enum job_run_mode mode);
/* Before the first engine_defer(). */
int engine_defer_open(struct engine *e, struct err *err);

void events_done(struct engine *e); /* events.c */

/* ---- container_index.c ---- */

/* All containers that are created. The body may remove the present one. */
#define CONTAINERS_EACH(entry, e)                                                     \
	for (struct container_entry *entry = (e)->by_id,                              \
				    *entry##_next = entry ? entry->hh_id.next : NULL; \
	     entry; entry = entry##_next, entry##_next = entry ? entry->hh_id.next : NULL)

/* Takes the container's name: nobody else can have it from now on. */
void container_index_add(struct engine *e, struct container_entry *entry);
/* It is created: from now on it is found and listed. */
void container_index_show(struct engine *e, struct container_entry *entry);
void container_index_rename(struct engine *e, struct container_entry *entry, const char *name);
void container_index_remove(struct engine *e, struct container_entry *entry);
/* By the full id, or NULL. */
struct container *container_by_id(const struct engine *e, const char *id);
/* Also a container that is being created. */
struct container *container_by_name(const struct engine *e, const char *name);

/* ---- container_table.c ---- */

bool container_is_running(const struct container *c); /* running, or waits for its restart */
/* 0, -ESRCH when it does not run, -EBUSY when it waits for its restart. */
int container_check_runs(const struct container *c, struct err *e);
int container_stop_signal(const struct container *c);
/* Seconds from that signal to SIGKILL; negative: it is never sent. */
int64_t container_grace_s(const struct container *c);
