/*
 * The common part of pulls and pushes. See transfer.h.
 */
#include "agent/image/transfer.h"

#include <string.h>
#include <utlist.h>

#include "agent/engine/engine_impl.h"
#include "base/limits/image.h"

#define LOOK_MS 100

static void transfer_look(uv_timer_t *timer)
{
	struct transfer *t = container_of(timer, struct transfer, timer);

	t->kind->look(t);
}

static void transfer_run(struct job *j)
{
	struct transfer *t = container_of(j, struct transfer, job);

	j->status = t->kind->run(t, &j->err);
}

static void transfer_closed(uv_handle_t *h)
{
	struct transfer *t = container_of(h, struct transfer, timer);
	struct engine *e = t->all->engine;

	event_labels_done(&t->labels);
	t->kind->destroy(t);
	engine_release(e);
}

static void transfer_ended(struct job *j)
{
	struct transfer *t = container_of(j, struct transfer, job);

	LL_DELETE(t->all->first, t);
	t->all->n--;
	t->kind->look(t);
	t->kind->ended(t, j->status, j->status < 0 ? &j->err : NULL);
	uv_close((uv_handle_t *)&t->timer, transfer_closed);
}

int transfers_admit(const struct transfers *all, const struct transfer_class *kind, struct err *e)
{
	if (all->engine->closing)
		return err_set(e, -ESHUTDOWN, "the daemon is shutting down");
	if (all->n >= LIMIT_PULLS)
		return err_set(e, -EAGAIN, "%d images are already being %sed: try again later",
			       LIMIT_PULLS, kind->action);
	return 0;
}

void transfer_start(struct transfers *all, const struct transfer_class *kind, struct transfer *t)
{
	uv_loop_t *loop = all->engine->config.loop;

	*t = (struct transfer){
		.kind = kind, .all = all, .job = {.run = transfer_run, .done = transfer_ended}};
	LL_PREPEND(all->first, t);
	all->n++;
	engine_hold(all->engine);
	(void)uv_timer_init(loop, &t->timer);
	(void)uv_timer_start(&t->timer, transfer_look, LOOK_MS, LOOK_MS);
	engine_job_start(all->engine, &t->job, JOB_THREAD);
}

void transfers_cancel(struct transfers *all)
{
	for (struct transfer *t = all->first; t; t = t->next)
		t->kind->cancel(t);
}

void transfer_labels_read(struct transfer *t, const char *name)
{
	event_labels_read(&t->labels, t->all->engine->images, name);
}

void transfer_event(const struct transfer *t, const char *name, const char *tag)
{
	auto_free char *repository = xstrndup(name, strlen(name) - strlen(tag) - 1);

	image_event(t->all->engine, &t->labels, t->kind->action, name, repository);
}
