/*
 * The rules that a route's options add to its backend: the rate limit, response headers and
 * compression. Other routes never run them.
 *
 * The rules take their values from options.map, so a new value needs no reload.
 */
#include <string.h>

#include "agent/proxy/config/rules.h"
#include "base/limits/swarm/route_options.h"
#include "base/text/base64.h"

/* clang-format off */
/*
 * The types are prefixes. Those of event streams, JSON lines and gRPC must not match. HAProxy 2.6
 * holds back the last bytes that it has compressed, so it leaves the types of other streams alone.
 */
static const char compression_settings[] =
	" compression algo gzip\n"
	" compression type text/html text/css text/javascript application/javascript"
	" application/manifest+json application/xhtml+xml application/rss+xml application/atom+xml"
	" application/wasm image/svg+xml font/ttf font/otf\n"
	".if version_atleast(3.0)\n"
	" compression type text/plain text/csv text/markdown text/xml application/xml"
	" application/json application/ld+json\n"
	".endif\n";

/*
 * A request can track only three counters, which are taken. The src_ fetches need none, but their
 * key is the source address, so that is the client's subnet meanwhile. Only admitted requests are
 * counted and keep the entry from expiring.
 */
static const char rate_rules[] =
	" http-request set-var(req.limit) be_name,concat(/),map_str(options.map)\n"
	" http-request set-var(req.source) src\n"
	" http-request set-src src,ipmask(32,64)\n"
	" http-request set-var(req.excess) src_gpc0_rate,sub(req.limit)\n"
	" http-request set-var(req.count) src_inc_gpc0 if { var(req.excess) -m int lt 0 }\n"
	" http-request set-src var(req.source)\n";
/* clang-format on */

static void rate_render(struct buf *b, unsigned period_s)
{
	(void)buf_addf(b, " stick-table type ipv6 size %u expire %us store gpc0,gpc0_rate(%us)\n%s",
		       LIMIT_ROUTE_RATE_CLIENTS, period_s, period_s, rate_rules);
	(void)buf_adds(b, REPLY(429, "There were too many requests."));
	(void)buf_addf(b, " hdr retry-after %u if { var(req.excess) -m int ge 0 }\n", period_s);
}

/* Returns whether the frontend sets the header, so that redirects have it too. */
static bool is_for_frontend(const struct strmap_entry *header)
{
	return header->value[0] && strcmp(header->key, ROUTE_HSTS) == 0;
}

void proxy_backend_options_render(struct buf *b, size_t backend, const struct route_options *o)
{
	if (o->rate)
		rate_render(b, o->rate_period_s);
	if (o->compress)
		(void)buf_adds(b, compression_settings);
	LIST_EACH (h, &o->headers) {
		if (!h->value[0])
			(void)buf_addf(b, " http-after-response del-header %s\n", h->key);
		else if (!is_for_frontend(h))
			(void)buf_addf(b,
				       " http-after-response set-header %s"
				       " %%[str(b%zu/%s),map_str(options.map),b64dec]\n",
				       h->key, backend, h->key);
	}
}

/* Returns the header at or after `*i` that has a rule in the backend, and advances `*i`. */
static const struct strmap_entry *header_next(const struct route_options *o, size_t *i)
{
	if (*i < o->headers.n && is_for_frontend(&o->headers.v[*i]))
		++*i;
	return *i < o->headers.n ? &o->headers.v[(*i)++] : NULL;
}

bool proxy_options_share_rules(const struct route_options *a, const struct route_options *b)
{
	const struct strmap_entry *x, *y;
	size_t i = 0, k = 0;

	do {
		x = header_next(a, &i);
		y = header_next(b, &k);
	} while (x && y && strcmp(x->key, y->key) == 0 && !x->value[0] == !y->value[0]);
	return !x && !y && a->compress == b->compress && a->rate_period_s == b->rate_period_s;
}

bool proxy_options_have_rules(const struct route_options *o)
{
	return !proxy_options_share_rules(o, &(struct route_options){0});
}

static void option_put(struct proxy_config *c, struct proxy_service *s, const char *header,
		       const char *value)
{
	auto_free char *key = xasprintf("b%zu/%s", s->backend, header);

	proxy_entry_set(c, proxy_entry_claim(c, &s->lines, ENTRY_OPTION, key), value,
			QUEUE_PREPARE);
}

void proxy_options_put(struct proxy_config *c, struct proxy_service *s)
{
	const struct route_options *o = &s->route->options;
	auto_free char *rate = xasprintf("%u", o->rate);

	if (o->rate)
		option_put(c, s, "", rate);
	LIST_EACH (h, &o->headers) {
		auto_free char *encoded = base64_encode(h->value, strlen(h->value));

		if (h->value[0])
			option_put(c, s, h->key, encoded);
	}
}
