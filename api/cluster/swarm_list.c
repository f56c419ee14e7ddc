/*
 * Streams a list of swarm objects from a snapshot of the store. See struct api_list in swarm.h.
 */
#include <inttypes.h>

#include "api/cluster/selection.h"
#include "api/cluster/swarm.h"
#include "base/clock.h"
#include "base/mem.h"

/* Limits on how much of a list is rendered in one event-loop iteration. */
#define LIST_PIECE (32u << 10)
#define LIST_VISITED_MAX 2000 /* objects, including those filtered out */
#define LIST_TURN_MS 3

void api_version_header(struct api_req *r, struct manager *m)
{
	auto_free char *text = xasprintf("%" PRIu64, store_version(manager_store(m)));

	http_reply_header(r->http, "X-Shoal-Version", text);
}

struct list_pull {
	struct api_list list;
	const struct access_token *token; /* the caller's, or NULL */
	struct store *view;               /* a snapshot from the time of the request */
	struct selection selection;
	const struct object *next; /* selected, but still being prepared */
	bool opened;               /* "[" has been written */
	bool any;                  /* an object has been written */
	bool ended;
};

static void list_pull_free(void *data)
{
	struct list_pull *p = data;

	selection_done(&p->selection);
	store_free(p->view);
	if (p->token)
		object_unref(&p->token->o);
	if (p->list.done)
		p->list.done(p->list.state);
	free(p);
}

static bool list_turn_is_over(uint64_t begin_ms)
{
	return clock_mono_ms() - begin_ms >= LIST_TURN_MS;
}

/* Returns false if the preparation must continue in the next event-loop iteration. */
static bool list_pull_prepare(struct list_pull *p, const struct object *o, uint64_t begin_ms)
{
	while (p->list.prepare && !p->list.prepare(p->list.state, p->view, o))
		if (list_turn_is_over(begin_ms))
			return false;
	return true;
}

/* Appends the object if it passes the filters. Returns false if it must be visited again. */
static bool list_pull_add(struct list_pull *p, const struct object *o, uint64_t begin_ms,
			  struct buf *out)
{
	size_t mark = out->len;

	if (!access_sees(p->token, p->view, o))
		return true;
	if (!list_pull_prepare(p, o, begin_ms))
		return false;
	if (p->any)
		(void)buf_addc(out, ',');
	if (p->list.write(p->list.state, p->view, o, out))
		p->any = true;
	else
		out->len = mark;
	return true;
}

static int list_pull_more(void *data, struct buf *out)
{
	struct list_pull *p = data;
	uint64_t begin_ms = clock_mono_ms();
	size_t visited = 0;

	if (p->ended)
		return 0;
	if (!p->opened)
		(void)buf_addf(out, "[%s", str_or_empty(p->list.first));
	p->opened = true;
	while (out->len < LIST_PIECE && visited++ < LIST_VISITED_MAX) {
		p->ended = !p->next && !selection_step(&p->selection, &p->next);
		if (p->ended || (p->next && !list_pull_add(p, p->next, begin_ms, out)))
			break;
		p->next = NULL;
		if (list_turn_is_over(begin_ms))
			break;
	}
	if (p->list.filters && filters_status(p->list.filters, NULL) < 0)
		return -EINVAL;
	if (p->ended)
		(void)buf_adds(out, "]\n");
	return buf_status(out) < 0 ? -EMSGSIZE : 1;
}

void api_list_reply(struct api_req *r, struct manager *m, const struct api_list *list)
{
	struct list_pull *p = xcalloc(1, sizeof *p);
	struct http_pull pull = {.pull = list_pull_more, .done = list_pull_free, .data = p};

	p->list = *list;
	p->token = r->token;
	if (p->token)
		(void)object_ref(&p->token->o);
	p->view = store_fork(manager_store(m));
	p->any = str_is_set(list->first);
	selection_init(&p->selection, p->view, list->kind);
	selection_by_token(&p->selection, p->token);
	selection_by_filters(&p->selection, &r->filters);
	api_version_header(r, m);
	http_reply_pull(r->http, 200, "application/json", &pull);
}
