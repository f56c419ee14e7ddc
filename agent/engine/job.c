/*
 * Runs jobs on the thread pool or on their own threads. See job.h.
 */
#include "agent/engine/job.h"

#include <stdlib.h>

#include "base/limits/image.h"

static void job_queue_advance(uv_loop_t *loop, struct job_queue *q);

static void job_pool_run(uv_work_t *w)
{
	struct job *j = w->data;

	j->run(j);
}

static void job_pool_done(uv_work_t *w, int status)
{
	struct job *j = w->data;

	if (j->mode == JOB_LONG) {
		j->queue->running--;
		job_queue_advance(w->loop, j->queue);
	}
	j->done(j);
}

static void job_pool_start(uv_loop_t *loop, struct job *j)
{
	j->work.data = j;
	if (uv_queue_work(loop, &j->work, job_pool_run, job_pool_done) < 0)
		abort();
}

static void job_queue_advance(uv_loop_t *loop, struct job_queue *q)
{
	struct job *j = q->first;

	if (!j || q->running == LIMIT_LONG_JOBS)
		return;
	q->first = j->next;
	q->running++;
	job_pool_start(loop, j);
}

static void job_queue_add(uv_loop_t *loop, struct job *j)
{
	struct job_queue *q = j->queue;

	j->next = NULL;
	if (q->first)
		q->last->next = j;
	else
		q->first = j;
	q->last = j;
	job_queue_advance(loop, q);
}

static void *job_thread_run(void *arg)
{
	struct job *j = arg;

	j->run(j);
	(void)uv_async_send(&j->finished);
	return NULL;
}

/* done() may free the job, so it is called only after the handle has been closed. */
static void job_handle_closed(uv_handle_t *h)
{
	struct job *j = h->data;

	j->done(j);
}

static void job_thread_finished(uv_async_t *finished)
{
	struct job *j = finished->data;

	(void)pthread_join(j->thread, NULL);
	uv_close((uv_handle_t *)finished, job_handle_closed);
}

static void job_thread_start(uv_loop_t *loop, struct job *j)
{
	int rc;

	if (uv_async_init(loop, &j->finished, job_thread_finished) < 0)
		abort();
	j->finished.data = j;
	rc = pthread_create(&j->thread, NULL, job_thread_run, j);
	if (rc == 0)
		return;
	j->status = err_code(&j->err, -rc, "cannot create a thread");
	uv_close((uv_handle_t *)&j->finished, job_handle_closed);
}

/* The loop calls back for a closed handle before it next waits, and that needs no system call. */
static void job_empty_start(uv_loop_t *loop, struct job *j)
{
	if (uv_async_init(loop, &j->finished, NULL) < 0)
		abort();
	j->finished.data = j;
	uv_close((uv_handle_t *)&j->finished, job_handle_closed);
}

void job_start(uv_loop_t *loop, struct job *j)
{
	if (!j->run) {
		job_empty_start(loop, j);
		return;
	}
	switch (j->mode) {
	case JOB_POOL:
		job_pool_start(loop, j);
		break;
	case JOB_LONG:
		job_queue_add(loop, j);
		break;
	case JOB_THREAD:
		job_thread_start(loop, j);
		break;
	}
}
