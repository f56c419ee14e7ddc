/*
 * Waiting for a service to converge.
 *
 * This produces docker's progress lines for `service create`, `scale` and `update`. progress_take()
 * evaluates one poll and does no I/O; progress_watch() is the polling loop around it.
 */
#pragma once

#include "cli/cli.h"
#include "cli/flags.h"
#include "cli/views.h"

#define PROGRESS_POLL_MS 200
#define PROGRESS_MONITOR_NS (5 * 1000000000LL) /* default time that tasks must stay up */
#define PROGRESS_BARS 20 /* with more tasks than this, only the total is shown */

enum progress_step { PROGRESS_WAIT, PROGRESS_CONVERGED, PROGRESS_FAILED };

/* A timeout that restarts whenever the observed state changes. Zero it, then set `ns`. */
struct stall_timer {
	int64_t ns;         /* how long the state may stay unchanged; 0 for no limit */
	int64_t changed_at; /* monotonic time of the last change, in ns */
	char *state;        /* the last state observed; the caller frees it */
};
/*
 * Records `state` at `now_ns`; `moves` counts as a change even if the state is the same. Returns
 * true if nothing has changed for the timeout plus `more_ns`.
 */
bool stall_timer_expired(struct stall_timer *p, const char *state, bool moves, int64_t more_ns,
			 int64_t now_ns);

struct progress {
	bool rollback;      /* set by the caller if a rollback was requested */
	bool completes;     /* set by the caller to treat a service of any mode as a job */
	bool job, global;   /* the service's mode */
	uint64_t iteration; /* the job's current iteration */
	uint64_t wanted;
	uint64_t running;
	int64_t converged_at;     /* monotonic ns; 0 while not converged */
	struct strs lines;        /* the lines to show: "overall progress: ...", "1/3: ...", ... */
	char *failure;            /* error message for PROGRESS_FAILED */
	struct stall_timer stall; /* set by the caller; the wait fails when it expires */
};

/* Default for --converge-deadline. It exceeds the default update deadline of one task (5m). */
#define PROGRESS_STALL_NS (10 * 60 * 1000000000LL)

/* Returns true if the node is not down. */
typedef bool (*progress_node_fn)(const char *node, void *data);

/*
 * Evaluates the state polled at `now_ns` (monotonic, above 0) and fills `lines`. `tasks` are the
 * tasks of the service's current template. `data` is passed to `active`.
 */
enum progress_step progress_take(struct progress *p, const struct service_view *service,
				 const struct list_task_view *tasks, progress_node_fn active,
				 void *data, int64_t now_ns);
void progress_done(struct progress *p);

/*
 * Decides whether to print a line when the output is not a terminal. Each line is printed once, and
 * only the first line of the countdown. `printed` remembers up to LIMIT_PROGRESS_LINES lines; later
 * ones are dropped.
 */
bool progress_line_new(struct strs *printed, const char *line);

/* Options of progress_watch(). */
struct progress_options {
	bool rollback;
	bool completes; /* wait for the tasks to complete, even if the service is not a job */
	bool quiet;     /* print nothing but errors */
	int64_t stall;  /* --converge-deadline in ns; 0 for no limit */
};

/*
 * Polls the service and prints its progress. Returns the exit status: 0 once it has converged, 1 if
 * it fails or times out. SIGINT ends the wait with 0, and the operation continues in the
 * background.
 */
int progress_watch(struct cli *c, const char *service, const struct progress_options *o);
/* Returns the options set by --quiet and --converge-deadline. */
struct progress_options progress_options_of(const struct flags *f, bool rollback);

/* Returns whether a task of the job's current run has failed and will not be restarted. */
bool progress_job_has_failed(const struct service_view *job, const struct list_task_view *tasks);
