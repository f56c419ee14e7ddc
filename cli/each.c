/*
 * Commands that send one request per argument. See each.h.
 */
#include "cli/each.h"

#include "base/http/http_url.h"
#include "cli/call.h"

int each_argument(struct cli *c, const struct flags *f, const char *method, const char *pattern,
		  const char *query)
{
	int status = 0;

	for (size_t i = 0; i < f->n_args; i++) {
		auto_buf path = CALL_PATH;
		struct err e = ERR_INIT;

		path_add(&path, pattern, f->args[i]);
		if (query && *query)
			buf_addf(&path, "?%s", query);
		if (call_warned(c, method, buf_text(&path), NULL, &e) < 0)
			status = cli_fail(c, &e);
		else
			(void)fprintf(c->out, "%s\n", f->args[i]);
	}
	return status;
}

void each_flag(struct buf *b, const struct flags *f, const char *flag, const char *name)
{
	if (!flag_is_set(f, flag))
		return;
	if (!b->len)
		buf_adds(b, "?");
	if (b->len > 1)
		buf_adds(b, "&");
	buf_addf(b, "%s=", name);
	if (f->defs[flag_get(f, flag) - f->values].type == FLAG_BOOL)
		buf_adds(b, flag_true(f, flag) ? "1" : "0");
	else
		(void)http_url_encode(b, flag_text(f, flag));
}

const char *each_query(const struct buf *b)
{
	return b->len ? buf_text(b) + 1 : NULL;
}
