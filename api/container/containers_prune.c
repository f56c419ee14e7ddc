/*
 * POST /containers/prune.
 *
 * The handler measures the stopped containers that match the filters, and then removes them one at
 * a time. The engine refuses to remove one that has been started meanwhile.
 */
#include <string.h>

#include "agent/engine/engine_sizes.h"
#include "api/container/containers.h"
#include "api/prune.h"
#include "base/log.h"
#include "base/mem.h"

struct container_prune {
	struct api_req *r;
	int64_t until_ns;
	struct strs ids; /* the candidates */
	int64_t *bytes;  /* the size of each one's writable layer */
	size_t at;
	bool waits;   /* the removal of ids[at] is pending */
	bool in_loop; /* guards against recursion when a removal completes synchronously */
	bool abandoned;
	struct strs deleted;
	int64_t reclaimed;
};
#define T struct container_prune
static const struct field container_prune_fields[] = {
	FIELD_STRS(T, 0, deleted, "ContainersDeleted", FIELD_NULL),
	FIELD_I64(T, 0, reclaimed, "SpaceReclaimed", 0),
};
#undef T
static TABLE_DEFINE(container_prune, container_prune_fields);

static void pruning_advance(struct container_prune *p);

/* As in Docker, a failed removal does not stop the prune. */
static void pruning_removed(void *arg, int status, const struct err *e)
{
	struct container_prune *p = arg;

	if (status == 0) {
		strs_add(&p->deleted, p->ids.v[p->at]);
		p->reclaimed += p->bytes[p->at];
	} else if (status != -EBUSY && status != -ENOENT) {
		log_warn("cannot prune container %.12s: %s", p->ids.v[p->at], err_text(e));
	}
	p->at++;
	p->waits = false;
	if (!p->in_loop)
		pruning_advance(p);
}

static void pruning_reply(struct container_prune *p)
{
	prune_announce(p->r->ctx, "container", p->reclaimed);
	api_reply_table(p->r, 200, &container_prune_table, p);
}

static void pruning_advance(struct container_prune *p)
{
	struct container *c;

	p->in_loop = true;
	while (!p->waits && !p->abandoned && p->at < p->ids.n) {
		p->waits = engine_container_find(p->r->ctx, p->ids.v[p->at], &c, NULL) == 0;
		if (p->waits)
			engine_container_remove(p->r->ctx, c, false, false, pruning_removed, p);
		else
			p->at++;
	}
	p->in_loop = false;
	if (!p->waits)
		pruning_reply(p);
}

/* The sizes are in the order of `ids`, but omit containers that could not be measured. */
static void pruning_sized(void *arg, int status, const struct container_sizes *sizes,
			  const struct err *e)
{
	struct container_prune *p = arg;

	if (status < 0) {
		api_reply_error(p->r, e);
		return;
	}
	p->bytes = xcalloc(p->ids.n + 1, sizeof *p->bytes);
	for (size_t i = 0, k = 0; i < p->ids.n && k < sizes->list.n; i++)
		if (strcmp(p->ids.v[i], sizes->list.v[k].id) == 0)
			p->bytes[i] = sizes->list.v[k++].rw;
	pruning_advance(p);
}

static bool pruning_visit(void *arg, const struct container *c)
{
	struct container_prune *p = arg;

	/* A task's container that has not run yet is about to be started. */
	if (containers_is_running(c) || engine_container_is_starting(c) ||
	    (c->task && c->status == CONTAINER_CREATED))
		return true;
	if (c->created_ns <= p->until_ns && prune_labels_allow(&p->r->filters, &c->config.labels))
		strs_add(&p->ids, c->id);
	return true;
}

static void pruning_chosen(void *arg)
{
	struct container_prune *p = arg;

	engine_container_sizes(p->r->ctx, &p->ids, pruning_sized, p);
}

static void pruning_abandon(struct api_req *r)
{
	struct container_prune *p = api_req_state(r);

	p->abandoned = true;
}

static void pruning_free(void *state)
{
	struct container_prune *p = state;

	strs_done(&p->ids);
	strs_done(&p->deleted);
	free(p->bytes);
	free(p);
}

void container_prune_handler(struct api_req *r)
{
	static const char *const keys[] = {"label", "label!", "until", NULL};
	struct container_prune *p = xcalloc(1, sizeof *p);

	p->until_ns = INT64_MAX;
	p->r = r;
	api_req_own(r, p, pruning_abandon, pruning_free);
	if (api_req_filters(r, keys) < 0 || filters_until(&r->filters, &p->until_ns, &r->err) < 0)
		api_reply_error(r, &r->err);
	else
		engine_containers_visit(r->ctx, pruning_visit, pruning_chosen, p);
}
