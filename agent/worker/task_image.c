/*
 * See task_image.h.
 */
#include "agent/worker/task_image.h"

#include <string.h>

#include "agent/engine/engine_impl.h"
#include "agent/engine/engine_pull.h"
#include "base/clock.h"
#include "base/mem.h"
#include "model/share.h"

#define SAY_MS 10000 /* between two reports: each is a write of the managers */

struct task_image {
	struct engine *engine;
	const struct task_image_ops *ops;
	void *arg;
	char *ref;
	struct registry_login login;
	struct engine_pull *pull;
	bool shared, given_up;
	uint64_t said_ms;
	unsigned said_percent;
	struct deferred later;
	int status;
	struct err err;
};

static void image_end(struct task_image *i)
{
	struct engine *e = i->engine;

	i->ops->done(i->arg, i->status, i->status < 0 ? &i->err : NULL);
	registry_login_done(&i->login);
	free(i->ref);
	free(i);
	engine_release(e);
}

static void image_later(struct deferred *d)
{
	image_end(container_of(d, struct task_image, later));
}

static void image_end_later(struct task_image *i, int status)
{
	i->status = status;
	i->later.run = image_later;
	engine_defer(i->engine, &i->later);
}

static void image_say(struct task_image *i, unsigned percent)
{
	auto_free char *text = percent ? xasprintf("pulling %s: %u %%", i->ref, percent)
				       : xasprintf("pulling %s", i->ref);

	i->said_ms = clock_mono_ms();
	i->said_percent = percent;
	i->ops->said(i->arg, text);
}

static void image_looked(void *arg, const struct pull_view *v)
{
	struct task_image *i = arg;
	uint64_t have = 0, total = 0;
	unsigned percent;

	if (clock_mono_ms() < i->said_ms + SAY_MS)
		return;
	for (size_t n = 0; n < v->n; n++) {
		bool comes = v->layers[n].phase == PULL_WAITING ||
			     v->layers[n].phase == PULL_DOWNLOADING ||
			     v->layers[n].phase == PULL_RETRYING;

		have += v->layers[n].done;
		total += comes ? v->layers[n].total : v->layers[n].done;
	}
	percent = total ? (unsigned)(have * 100 / total) : 0;
	if (percent > i->said_percent)
		image_say(i, percent);
}

static void image_pulled(void *arg, int status, const struct pull_result *results, size_t n,
			 const struct err *e)
{
	struct task_image *i = arg;

	(void)results;
	(void)n;
	i->pull = NULL;
	i->status = status;
	if (e)
		i->err = *e;
	image_end(i);
}

static void image_pull(struct task_image *i)
{
	static const struct engine_pull_ops ops = {.look = image_looked, .done = image_pulled};
	const struct pull_options options = {.login = &i->login, .shared = i->shared};
	int rc = engine_image_pull(i->engine, i->ref, &options, &ops, i, &i->pull, &i->err);

	if (rc < 0)
		image_end_later(i, rc);
	else
		image_say(i, 0);
}

static void image_looked_for(void *arg, int status, const struct strmap *ids, const struct err *e)
{
	struct task_image *i = arg;

	i->status = status;
	if (e)
		i->err = *e;
	if (i->given_up)
		i->status = err_set(&i->err, -ECANCELED, "it is not wanted any more");
	else if (status == 0 && !str_is_set(ids->v[0].value)) {
		image_pull(i);
		return;
	}
	image_end(i);
}

static void login_take(struct task_image *i, const struct bytes *auth)
{
	char *text = auth->n ? xstrndup((const char *)auth->p, auth->n) : NULL;

	/* What cannot be read counts as none: the registry says whether that will do. */
	(void)registry_login_read(text, &i->login, NULL);
	if (text)
		mem_burn(text, auth->n);
}

struct task_image *task_image_need(struct engine *e, const struct container_spec *spec,
				   const struct task_image_ops *ops, void *arg)
{
	struct task_image *i = xcalloc(1, sizeof *i);
	struct strmap names = {0};

	i->engine = e;
	i->ops = ops;
	i->arg = arg;
	i->ref = xstrdup(spec->image);
	i->shared = share_is_allowed(&spec->labels);
	login_take(i, &spec->registry_auth);
	engine_hold(e);
	strmap_set(&names, i->ref, "");
	engine_image_ids(e, &names, image_looked_for, i);
	strmap_done(&names);
	return i;
}

void task_image_give_up(struct task_image *i)
{
	i->given_up = true;
	if (!i->pull)
		return;
	engine_image_pull_leave(TAKE_PTR(i->pull));
	image_end_later(i, err_set(&i->err, -ECANCELED, "it is not wanted any more"));
}
