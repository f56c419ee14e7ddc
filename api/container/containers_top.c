/*
 * GET /containers/{id}/top, which returns the host's ps output for one container.
 */
#include <string.h>

#include "api/container/containers.h"
#include "base/limits/engine.h"
#include "base/mem.h"

static void put_row(struct buf *b, const struct strs *cells)
{
	(void)buf_addc(b, '[');
	STRS_EACH (cell, cells) {
		if (b->p[b->len - 1] != '[')
			(void)buf_addc(b, ',');
		json_quote(b, cell, strlen(cell));
	}
	(void)buf_addc(b, ']');
}

static void top_listed(void *arg, int status, const struct container_top *top, const struct err *e)
{
	/* JSON escaping expands a byte to at most six. */
	struct buf b = BUF_INIT(LIMIT_PS_OUTPUT * 6);
	struct api_req *r = arg;

	if (status < 0) {
		api_reply_error(r, e);
		return;
	}
	(void)buf_adds(&b, "{\"Titles\":");
	put_row(&b, &top->titles);
	(void)buf_adds(&b, ",\"Processes\":[");
	LIST_EACH (row, &top->rows) {
		if (b.p[b.len - 1] != '[')
			(void)buf_addc(&b, ',');
		put_row(&b, &row->cells);
	}
	(void)buf_adds(&b, "]}\n");
	http_reply(r->http, 200, "application/json", &b);
}

/* Other arguments could make ps print the environment, where entrypoints often put secrets. */
static bool args_are_for_readers(const char *args)
{
	return !str_is_set(args) || strcmp(args, "-ef") == 0 || strcmp(args, "aux") == 0;
}

void container_top_handler(struct api_req *r)
{
	const char *args = http_req_arg(r->http, "ps_args");
	struct container *c = containers_find_settled(r);

	if (!c)
		return;
	if (args && strlen(args) > LIMIT_PS_ARGS)
		api_reply_fail(r, -E2BIG, "ps_args is longer than %d characters", LIMIT_PS_ARGS);
	else if (r->role != ACCESS_ADMIN && !args_are_for_readers(args))
		api_reply_fail(r, -EACCES,
			       "ps_args other than \"-ef\" and \"aux\" need the role admin");
	else
		engine_container_top(r->ctx, c, args, top_listed, r);
}
