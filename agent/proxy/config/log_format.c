/*
 * The access log, which the frontends write to HAProxy's standard output. The format is described
 * in model/proxy/access_entry.h.
 */
#include <string.h>

#include "agent/proxy/config/rules.h"
#include "base/limits/network/proxy_log.h"

/* clang-format off */
/* No rule is needed, and neither %hr nor %HPO passes a control character or a query. */
static const char log_format_head[] =
	"%ST %[date(0,us)] %[var(txn.route),field(2,@)] %ci %B %Ta %Tr %ts/%[bc_err]";
static const char log_format_tail[] = "%s %[srv_name,map_str(tasks.map)] %hr %HM %HPO";

/* The web UI's queries are left out, because its clients could put a token there. */
static const char query_rule[] =
	" http-request set-var-fmt(txn.query) +%[query,url_enc] if { query -m found }"
	" !{ req.fhdr(host),field(1,:),lower,rtrim(.),concat(/),map_str(https.map) -m end @" ROUTE_UI " }\n";
/* clang-format on */

void proxy_log_rules_render(struct buf *b, enum access_log_mode mode)
{
	const char *query = mode == ACCESS_LOG_QUERY ? "?%[var(txn.query)]" : "";

	if (mode == ACCESS_LOG_OFF)
		return;
	(void)buf_addf(b,
		       " no log\n log stdout len %d format raw local0 info\n"
		       " no option dontlog-normal\n"
		       " capture request header host len %d\n",
		       LIMIT_ACCESS_LINE, LIMIT_ACCESS_HOST + 1);
	(void)buf_addf(b,
		       ".if version_atleast(3.0)\n log-format '%s/%%[server_status] %s%s'\n"
		       ".else\n log-format '%s %s%s'\n.endif\n%s",
		       log_format_head, log_format_tail, query, log_format_head, log_format_tail,
		       query, *query ? query_rule : "");
}

/*
 * The name of a sticky route's server is a cookie, which must stay the same across releases and
 * should not reveal the task. A map has the task of such a server.
 */
char *proxy_server_key(struct proxy_config *c, const struct proxy_service *s, const char *task,
		       const char *digest)
{
	if (!*task || task[strspn(task, "abcdefghijklmnopqrstuvwxyz0123456789")])
		return xasprintf("b%zu/%s", s->backend, digest);
	if (!s->route->sticky)
		return xasprintf("b%zu/%s_%s", s->backend, task, digest + DIGEST_TEXT / 2);
	proxy_entry_set(c, proxy_entry_claim(c, &c->tasks, ENTRY_TASK, digest), task,
			QUEUE_PREPARE);
	return xasprintf("b%zu/%s", s->backend, digest);
}

/* Routes of one service can share a line, and a disabled server needs it for its last requests. */
void proxy_tasks_collect(struct proxy_config *c)
{
	c->mark++;
	for (const struct entry *x = c->entries[ENTRY_SERVER]; c->tasks && x; x = x->hh.next) {
		struct entry *line = proxy_entry_find(c, ENTRY_TASK, strchr(x->key, '/') + 1);

		if (line)
			line->mark = c->mark;
	}
	proxy_entries_sweep(c, c->tasks);
}
