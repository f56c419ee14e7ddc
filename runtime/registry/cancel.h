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

struct cancel {
	pthread_mutex_t lock;
	pthread_cond_t changed;
	bool signaled;
};

void cancel_init(struct cancel *c);
void cancel_done(struct cancel *c);
void cancel_signal(struct cancel *c);
bool cancel_is_signaled(struct cancel *c);
/* Sleeps for `ms` milliseconds. Returns 0, or -ECANCELED as soon as the flag is set. */
int cancel_wait(struct cancel *c, uint64_t ms, struct err *e);
