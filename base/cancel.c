/*
 * The cancellation flag, built on a mutex and a condition variable. See cancel.h.
 */
#include "base/cancel.h"

#include <time.h>
#include <utlist.h>

void cancel_init(struct cancel *c)
{
	pthread_condattr_t attr;

	*c = (struct cancel){0};
	(void)pthread_mutex_init(&c->lock, NULL);
	(void)pthread_condattr_init(&attr);
	(void)pthread_condattr_setclock(&attr, CLOCK_MONOTONIC);
	(void)pthread_cond_init(&c->changed, &attr);
	(void)pthread_condattr_destroy(&attr);
}

void cancel_done(struct cancel *c)
{
	(void)pthread_cond_destroy(&c->changed);
	(void)pthread_mutex_destroy(&c->lock);
}

void cancel_signal(struct cancel *c)
{
	(void)pthread_mutex_lock(&c->lock);
	if (!c->signaled)
		for (struct cancel_watch *w = c->watches; w; w = w->next)
			w->signaled(w->arg);
	c->signaled = true;
	(void)pthread_cond_broadcast(&c->changed);
	(void)pthread_mutex_unlock(&c->lock);
}

bool cancel_is_signaled(struct cancel *c)
{
	bool ret;

	(void)pthread_mutex_lock(&c->lock);
	ret = c->signaled;
	(void)pthread_mutex_unlock(&c->lock);
	return ret;
}

int cancel_wait(struct cancel *c, uint64_t ms, struct err *e)
{
	struct timespec until;
	int rc = 0;

	(void)clock_gettime(CLOCK_MONOTONIC, &until);
	until.tv_sec += (time_t)(ms / 1000);
	until.tv_nsec += (long)(ms % 1000) * 1000000;
	if (until.tv_nsec >= 1000000000) {
		until.tv_sec++;
		until.tv_nsec -= 1000000000;
	}
	(void)pthread_mutex_lock(&c->lock);
	while (!c->signaled && rc == 0)
		rc = pthread_cond_timedwait(&c->changed, &c->lock, &until);
	(void)pthread_mutex_unlock(&c->lock);
	return cancel_check(c, e);
}

int cancel_check(struct cancel *c, struct err *e)
{
	if (c && cancel_is_signaled(c))
		return err_set(e, -ECANCELED, "the operation was cancelled");
	return 0;
}

void cancel_watch(struct cancel *c, struct cancel_watch *w, void (*signaled)(void *arg), void *arg)
{
	*w = (struct cancel_watch){.cancel = c, .signaled = signaled, .arg = arg};
	if (!c)
		return;
	(void)pthread_mutex_lock(&c->lock);
	LL_PREPEND(c->watches, w);
	if (c->signaled)
		signaled(arg);
	(void)pthread_mutex_unlock(&c->lock);
}

static void forward(void *child)
{
	cancel_signal(child);
}

void cancel_forward(struct cancel *parent, struct cancel_watch *w, struct cancel *child)
{
	cancel_watch(parent, w, forward, child);
}

void cancel_unwatch(struct cancel_watch *w)
{
	struct cancel *c = w->cancel;

	if (!c)
		return;
	(void)pthread_mutex_lock(&c->lock);
	LL_DELETE(c->watches, w);
	(void)pthread_mutex_unlock(&c->lock);
	w->cancel = NULL;
}
