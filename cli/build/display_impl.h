/*
 * The state of the progress display, which both layouts read. All its strings are escaped.
 */
#pragma once

#include <pthread.h>

#include "base/clock.h"
#include "base/hash.h"
#include "base/limits/build/client.h"
#include "cli/build/display.h"

/* A line below a step, such as a transfer. Times are the daemon's, and 0 if not yet known. */
struct display_task {
	char *id;
	int64_t current, total, started_ns, completed_ns;
	uint64_t printed_ms; /* plain: when it was last printed, or first seen */
};

struct display_step {
	char *key, *name, *error;
	int64_t started_ns, completed_ns;
	double earlier_s; /* seconds of previous runs */
	bool cached, cancelled;
	LIST_OF(struct display_task) tasks;
	struct buf line;                   /* unfinished output, not yet escaped */
	char *tail[LIMIT_CLIENT_LOG_TAIL]; /* a ring of the last lines, with their times */
	size_t n_lines;
	struct display_step *prev, *next; /* among the started steps */
	UT_hash_handle hh;

	/* Plain layout */
	unsigned number;
	struct buf pending;  /* lines that wait while another step is shown */
	uint64_t pending_ms; /* since when; 0 if the step is not waiting */
	struct display_step *prev_waiting, *next_waiting;
};

struct display {
	pthread_mutex_t lock;
	FILE *out;
	enum display_mode mode;
	struct display_step *steps;   /* by key */
	struct display_step *started; /* in order */
	int64_t begin_ns;             /* on the monotonic clock */
	int64_t offset_ns;            /* the daemon's clock minus the monotonic one; 0 if unknown */
	struct strs warnings;

	/* Plain layout */
	struct display_step *shown, *waiting;
	unsigned n_numbered;

	/* Terminal layout */
	size_t rows_drawn;
};

/* Returns the seconds from `from_ns` to `to_ns`, or until now if that is 0. */
double display_seconds(const struct display *d, int64_t from_ns, int64_t to_ns);
double display_step_seconds(const struct display *d, const struct display_step *s);
/* Returns a line of output without terminal sequences, and escaped. The caller frees it. */
char *display_line_text(const struct buf *line);
/* Returns the task's name and byte counts. The caller frees it. */
char *display_task_text(const struct display_task *t);
/* Returns the step's line of output `i`, which must be among the last LIMIT_CLIENT_LOG_TAIL. */
static inline const char *display_tail(const struct display_step *s, size_t i)
{
	return s->tail[i % LIMIT_CLIENT_LOG_TAIL];
}

/* The plain layout is told of each change. display_plain_flush() then prints what is due. */
void display_plain_started(struct display *d, struct display_step *s);
void display_plain_line(struct display *d, struct display_step *s, const char *text);
void display_plain_task(struct display *d, struct display_step *s, struct display_task *t);
void display_plain_completed(struct display *d, struct display_step *s);
void display_plain_flush(struct display *d, bool all);

/* Redraws the terminal layout. The `last` frame may be taller than the terminal. */
void display_tty_draw(struct display *d, bool last);
