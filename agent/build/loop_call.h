/*
 * Calls from the builder's threads to the event loop, which owns the engine.
 */
#pragma once

#include <pthread.h>
#include <semaphore.h>
#include <uv.h>

#include "base/err.h"

struct loop_call {
	/* Runs on the event loop, and must lead to one loop_call_done(). */
	void (*run)(struct loop_call *call);
	void *arg;

	/* Private to loop_call.c. */
	int status;
	struct err *err;
	sem_t done;
	struct loop_call *next;
};

struct loop_calls {
	uv_async_t wake; /* the owner closes it once no thread can call */
	pthread_mutex_t lock;
	struct loop_call *waiting;
};

/* Aborts if the loop is closed. */
void loop_calls_open(struct loop_calls *calls, uv_loop_t *loop);

/* Has the event loop call `run`, and waits for its result. Never call this on the event loop. */
int loop_call(struct loop_calls *calls, void (*run)(struct loop_call *call), void *arg,
	      struct err *e);
/* Completes the call, which then no longer exists. It has the type of an engine_done. */
void loop_call_done(void *call, int status, const struct err *e);
