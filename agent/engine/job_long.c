/*
 * The queue of long work for the pool; see job_start_long().
 */
#include "agent/engine/engine_impl.h"
#include "base/limits/image.h"

static void long_begin(struct engine *e)
{
	struct job *j = e->long_jobs;

	if (!j || e->n_long == LIMIT_LONG_JOBS)
		return;
	e->long_jobs = j->next;
	e->n_long++;
	job_start(e->config.loop, j);
}

static void long_done(struct job *j)
{
	struct engine *e = j->engine;

	e->n_long--;
	long_begin(e);
	j->done = j->then;
	j->then(j);
}

void job_start_long(struct engine *e, struct job *j)
{
	j->engine = e;
	j->then = j->done;
	j->done = long_done;
	j->next = NULL;
	if (!e->long_jobs)
		e->long_jobs_end = &e->long_jobs;
	*e->long_jobs_end = j;
	e->long_jobs_end = &j->next;
	long_begin(e);
}
