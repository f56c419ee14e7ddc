/*
 * The cancellation flag, built on a mutex and a condition variable. See cancel.h.
 */
#include "runtime/registry/cancel.h"

#include <time.h>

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
	bool signaled;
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
	signaled = c->signaled;
	(void)pthread_mutex_unlock(&c->lock);
	return signaled ? err_set(e, -ECANCELED, "the operation was cancelled") : 0;
}
