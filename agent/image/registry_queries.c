/*
 * Short registry queries: checking credentials and inspecting a remote image.
 *
 * Each runs on its own thread. See agent/engine/engine_pull.h.
 */
#include "agent/engine/engine_impl.h"
#include "agent/engine/engine_pull.h"
#include "agent/engine/job.h"
#include "agent/image/pulls_impl.h"

struct question {
	struct job job;
	struct pulls *pulls;
	struct question *next;
	struct registry_login login;
	struct cancel cancel;
	void *arg;
	/* For a login. */
	engine_logged_in logged_in;
	char *identity;
	/* For an inspection. */
	engine_registry_cb told;
	char *ref;
	bool with_id;
	struct registry_image image;
};

void questions_cancel(struct pulls *p)
{
	for (struct question *q = p->questions; q; q = q->next)
		cancel_signal(&q->cancel);
}

static void question_run(struct job *j)
{
	struct question *q = container_of(j, struct question, job);
	struct registry *r = q->pulls->registry;

	j->status = q->ref ? registry_inspect(r, q->ref, &q->login, q->with_id, &q->cancel,
					      &q->image, &j->err)
			   : registry_check_login(r, &q->login, &q->cancel, &q->identity, &j->err);
}

static void question_done(struct job *j)
{
	struct question *q = container_of(j, struct question, job), **at = &q->pulls->questions;
	struct engine *e = q->pulls->engine;
	const struct err *why = j->status < 0 ? &j->err : NULL;

	while (*at != q)
		at = &(*at)->next;
	*at = q->next;
	if (q->ref)
		q->told(q->arg, j->status, &q->image, why);
	else
		q->logged_in(q->arg, j->status, q->identity, why);
	registry_login_done(&q->login);
	table_done(&registry_image_table, &q->image);
	cancel_done(&q->cancel);
	if (q->identity)
		mem_burn(q->identity, strlen(q->identity));
	free(q->ref);
	free(q);
	engine_release(e);
}

static struct question *question_new(struct engine *e, const struct registry_login *login,
				     void *arg)
{
	struct question *q = xcalloc(1, sizeof *q);

	q->pulls = e->pulls;
	q->arg = arg;
	if (login)
		table_copy(&registry_login_table, &q->login, login);
	cancel_init(&q->cancel);
	q->job.run = question_run;
	q->job.done = question_done;
	q->next = e->pulls->questions;
	e->pulls->questions = q;
	engine_hold(e);
	return q;
}

void engine_registry_login(struct engine *e, const struct registry_login *login,
			   engine_logged_in done, void *arg)
{
	struct question *q = question_new(e, login, arg);

	q->logged_in = done;
	engine_job_start(e, &q->job, JOB_THREAD);
}

void engine_registry_inspect(struct engine *e, const char *ref, const struct registry_login *login,
			     bool with_id, engine_registry_cb done, void *arg)
{
	struct question *q = question_new(e, login, arg);

	q->told = done;
	q->with_id = with_id;
	q->ref = xstrdup(ref);
	engine_job_start(e, &q->job, JOB_THREAD);
}
