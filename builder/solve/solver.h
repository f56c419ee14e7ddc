/*
 * The solver's state, shared by the files of this module.
 *
 * Each stage has a thread, which alone writes the stage's steps and state. Other threads read them
 * once the stage is finished. Members that the lock protects are marked.
 */
#pragma once

#include "builder/export/remote_cache.h"
#include "builder/solve/solve.h"
#include "builder/source/source.h"

struct cache_key {
	char text[DIGEST_TEXT_LEN + 1]; /* "" if there is none */
};

/* How a key identifies the files that a step reads from other stages. */
enum key_kind {
	KEY_LAYERS,     /* by the stages' own keys, which cover their steps and layers */
	KEY_DEFINITION, /* by the stages' definitions, which are known without building them */
	KEY_CONTENT,    /* by the digests of the selected files */
	KEY_KINDS,
};

struct solver_step {
	struct build_vertex *vertex; /* NULL if it is not shown */
	struct cache_key keys[KEY_KINDS];
	struct build_state recorded; /* what the keys lead to; for --link, its layer alone */
	struct build_state state;
	struct cache_key result;  /* see build_vertex */
	struct cache_key lineage; /* of the stage after it */
	bool by_definition;       /* the local cache had it under KEY_DEFINITION */
};

struct solver_stage {
	struct solver *solver;
	const struct plan_stage *plan;
	pthread_t thread;
	bool has_thread;
	struct solver_step from;
	struct solver_step *steps;
	struct build_state state; /* after the last step so far */
	struct cache_key key;     /* covers its steps so far, their inputs and their layers */
	bool forced;              /* one of those steps has run because of --no-cache */
	struct cache_key lineage; /* of those steps; see keys.c */
	_Atomic bool shortcut;    /* one of them is `by_definition` */

	/* Protected by `lock`. */
	size_t next;   /* the index of the current step */
	bool required; /* its result is needed, even if steps must run for it */
	bool missed;   /* it cannot be completed from the cache */
	bool finished;

	/* Protected by `mounts`. */
	struct build_tree tree; /* its mounted result; `root` is -1 until it is needed */

	/* Protected by `definitions`, and constant once `definition` is set. */
	struct cache_key definition;
	struct cache_key last_lineage; /* after all its steps */
	struct strs run_lineages;      /* after each of its RUN steps */
	bool uncacheable; /* it, or a stage that it depends on, is built with --no-cache */
};

struct solver_source {
	bool finished; /* protected by `lock`; the rest is constant from then on */
	const struct build_tree *tree;
	struct err err;
};

struct solver {
	const struct build_job *job;
	const struct plan *plan;
	struct solve_shared *shared;
	struct solve_shared *own; /* claims that only this build's stages wait for */
	struct build_sources *fetcher;
	struct remote_cache *remote;
	struct solver_stage *stages;
	struct solver_source *sources;
	bool restarted; /* in its second pass, a build uses no local record by definition */

	pthread_mutex_t definitions; /* may be held while waiting for a source */
	pthread_mutex_t mounts;
	pthread_mutex_t lock; /* never held during I/O, because the event loop takes it to cancel */
	pthread_cond_t changed;
	/* Protected by `lock`. */
	size_t next_source; /* the first that no thread has begun to fetch */
	unsigned running;   /* steps that are being executed */
	bool cancelled;
	bool complete;  /* all targets are finished */
	struct err err; /* the first failure */
	struct solve_failure *failure;
	MAP_OF(struct build_state) forced; /* the steps that ran for --no-cache, by key */
};

/* A positive result of the functions below: the build is complete without this stage. */
#define STAGE_NOT_NEEDED 2

/* ---- schedule.c ---- */

/* Runs the stages of a solver whose `job`, `plan`, `shared`, `fetcher`, `remote` and `failure` are
 * set. */
int solver_run(struct solver *s, struct err *e);
/* Frees what solver_run() has allocated. */
void solver_done(struct solver *s);
/* Fails the build and cancels its other steps, unless it has failed already. */
void solver_fail(struct solver *s, const struct plan_step *step, int exit_code,
		 const struct err *e);

/* Waits until a stage has finished or missed the cache. Returns 1 if it has finished, or 0. */
int stage_wait_settled(struct solver_stage *stage, struct err *e);
/* Waits for a stage that is required. */
int stage_wait_finished(struct solver_stage *stage, struct err *e);
/* Notes that the stage has missed the cache, and waits until its result is required. */
int stage_miss(struct solver_stage *stage, struct err *e);
/* Returns the files of a source, or of a finished stage. `*ret` is NULL for PLAN_NOTHING. */
int solver_input_tree(struct solver *s, struct plan_input input, const struct build_tree **ret,
		      struct err *e);
/* Waits until fewer than LIMIT_BUILD_STEPS_AT_ONCE steps are running, and counts one more. */
int solver_slot_take(struct solver *s, struct err *e);
void solver_slot_release(struct solver *s);

/* ---- keys.c ---- */

bool step_changes_files(const struct plan_step *step);
/* A step's inputs are the items of a copy, or the mounts of a RUN. */
size_t step_input_count(const struct plan_step *step);
struct plan_input step_input(const struct plan_step *step, size_t i);
/* Returns whether input `i` is a stage's whole root file system, which would be slow to read. */
bool step_mounts_whole_stage(const struct plan_step *step, size_t i);
/*
 * Computes one of the keys of the stage's next step, and its lineage. Except for KEY_DEFINITION,
 * the stages that the step reads must be finished.
 */
int step_key(const struct solver_stage *stage, const struct plan_step *step, enum key_kind kind,
	     struct solver_step *ret, struct err *e);
/*
 * Appends a newline and the lineages of all RUN steps that the step's inputs depend on. Appends
 * nothing if they are too many, or if one may not be the run that this build has used. Needs the
 * step's KEY_DEFINITION.
 */
void step_input_lineages(struct solver *s, const struct plan_step *step, struct buf *ret);
/* Extends the stage's key with its current layers, and with the `origin` that led to them. */
void stage_key_extend(struct solver_stage *stage, const char *origin);
/* Returns what a step that changes no files adds to the keys of later steps, or NULL. */
const char *step_metadata(const struct solver *s, const struct plan_step *step);
/* Returns whether a stage that the step reads depends on --no-cache. Needs its KEY_DEFINITION. */
bool step_reads_uncacheable(struct solver *s, const struct plan_step *step);

/* ---- step.c ---- */

/* Creates the vertices of all stages, and announces them. */
void solver_announce(struct solver *s);
/* Completes the stage, from the cache or by running steps. Calls solver_fail() on failure. */
int stage_solve(struct solver_stage *stage);
/* Returns whether the stage has used a record by definition that has been revoked since. */
bool stage_is_outdated(const struct solver_stage *stage);
/* Reports the remaining steps of a stage that was not needed as cached. */
void stage_skip(struct solver_stage *stage);

/* ---- result.c ---- */

/* Assembles the images and cache entries, after solver_run(). */
int solver_result(struct solver *s, struct build_result *ret, struct err *e);
