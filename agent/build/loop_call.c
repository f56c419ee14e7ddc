/*
 * A queue of calls to the event loop. See loop_call.h.
 */
#include "agent/build/loop_call.h"

#include <stddef.h>
#include <utlist.h>

#include "base/mem.h"

static void loop_calls_run(uv_async_t *wake)
{
	struct loop_calls *calls = container_of(wake, struct loop_calls, wake);
	struct loop_call *waiting, *call, *next;

	pthread_mutex_lock(&calls->lock);
	waiting = TAKE_PTR(calls->waiting);
	pthread_mutex_unlock(&calls->lock);
	LL_FOREACH_SAFE(waiting, call, next)
	call->run(call);
}

void loop_calls_open(struct loop_calls *calls, uv_loop_t *loop)
{
	*calls = (struct loop_calls){.lock = PTHREAD_MUTEX_INITIALIZER};
	if (uv_async_init(loop, &calls->wake, loop_calls_run) < 0)
		abort();
}

int loop_call(struct loop_calls *calls, void (*run)(struct loop_call *call), void *arg,
	      struct err *e)
{
	struct loop_call call = {.run = run, .arg = arg, .err = e};

	(void)sem_init(&call.done, 0, 0);
	pthread_mutex_lock(&calls->lock);
	LL_APPEND(calls->waiting, &call);
	pthread_mutex_unlock(&calls->lock);
	(void)uv_async_send(&calls->wake);
	while (sem_wait(&call.done) < 0) /* EINTR */
		;
	(void)sem_destroy(&call.done);
	return call.status;
}

void loop_call_done(void *call, int status, const struct err *e)
{
	struct loop_call *c = call;

	c->status = status < 0 ? err_set(c->err, status, "%s", err_text(e)) : 0;
	(void)sem_post(&c->done);
}
