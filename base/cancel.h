/*
 * A cancellation flag for blocking work.
 *
 * One thread sets the flag. The thread that does the work polls it, or sleeps in cancel_wait() and
 * wakes at once.
 */
#pragma once

#include <pthread.h>
#include <stdbool.h>
#include <stdint.h>

#include "base/err.h"

struct cancel_watch {
	struct cancel *cancel;
	void (*signaled)(void *arg);
	void *arg;
	struct cancel_watch *next;
};

struct cancel {
	pthread_mutex_t lock;
	pthread_cond_t changed;
	bool signaled;
	struct cancel_watch *watches;
};

void cancel_init(struct cancel *c);
void cancel_done(struct cancel *c);
void cancel_signal(struct cancel *c);
bool cancel_is_signaled(struct cancel *c);
/* Sleeps for `ms` milliseconds. Returns 0, or -ECANCELED as soon as the flag is set. */
int cancel_wait(struct cancel *c, uint64_t ms, struct err *e);
/* Returns 0, or -ECANCELED if the flag is set. `c` may be NULL. */
int cancel_check(struct cancel *c, struct err *e);

/*
 * Calls `signaled` once when the flag is set, or at once if it already is. Use this to interrupt a
 * wait for something else. The call is made with the flag's lock held, so it must not use `c`, and
 * must not take a lock under which another thread uses `c`. `c` may be NULL.
 */
void cancel_watch(struct cancel *c, struct cancel_watch *w, void (*signaled)(void *arg), void *arg);
/* Sets `child` when `parent` is set, until cancel_unwatch(). */
void cancel_forward(struct cancel *parent, struct cancel_watch *w, struct cancel *child);
/* Ends a watch, which may be zeroed. The callback is not running when this returns. */
void cancel_unwatch(struct cancel_watch *w);
