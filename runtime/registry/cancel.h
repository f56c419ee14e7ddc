/*
 * A word from another thread that work is not wanted any more; who waits hears it at once.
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
/* 0 after that long, or -ECANCELED with the reason. */
int cancel_wait(struct cancel *c, uint64_t ms, struct err *e);
