/*
 * Generates the load balancer's nftables scripts.
 */
#include "net/balance/balance_script.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "base/limits/network/balancer.h"
#include "base/limits/network/network.h"
#include "base/mem.h"
#include "net/firewall/nft.h"

#define CHAINS "" /* pseudo set for "CHAIN : RULE" items; sorts first */
#define BETWEEN " : "
#define ITEM_MAX 512 /* maximum bytes in an item's text */
/* nft sends all elements of a line in one message, which holds at most 64 KiB. */
#define ITEMS_A_LINE 500

struct balance_item {
	const char *set;
	char *text;
};

void net_service_free(struct net_service *s)
{
	if (!s)
		return;
	free(s->tasks.v);
	free(s->nodes.v);
	free(s->ports.v);
	free(s->kept.v);
	free(s->on.v);
	free(s->bound.v);
	free(s->links.v);
	free(s->attached.v);
	free(s);
}

bool net_service_port_is_on(const struct net_service *s, const struct net_service_port *p,
			    const struct net_prefix *on)
{
	const bool general = on >= s->on.v + s->general;
	bool is_bound = false;

	LIST_EACH (b, &s->bound) {
		if (b->protocol != p->protocol || p->published < b->first || p->published > b->last)
			continue;
		if (!general && net_ip_equal(&b->ip, &on->ip))
			return true;
		is_bound = true;
	}
	return general && !is_bound;
}

const struct net_prefix *net_service_port_at(const struct net_service *s,
					     const struct net_service_port *p,
					     const struct net_ip *ip)
{
	LIST_EACH (on, &s->on)
		if (net_prefix_contains(on, ip) && net_service_port_is_on(s, p, on))
			return on;
	return NULL;
}

bool net_service_is_restricted_to(const struct net_service *s, const struct net_ip *ip)
{
	LIST_EACH (on, &s->on)
		if (on->len && net_prefix_contains(on, ip))
			return true;
	return false;
}

bool net_services_are_restricted(const struct net_services *services)
{
	LIST_EACH (s, services)
		if ((*s)->on.n && (*s)->on.v[0].len)
			return true;
	return false;
}

static const char *family_word(uint8_t family)
{
	return family == AF_INET6 ? "ip6" : "ip";
}

void balance_text(struct buf *ret, uint8_t family, const char *text)
{
	for (const char *at; (at = strchr(text, '$'));) {
		bool ip = strncmp(at, "$ip", 3) == 0;

		buf_add(ret, text, (size_t)(at - text));
		if (ip)
			buf_adds(ret, family_word(family));
		else
			buf_adds(ret, family == AF_INET6 ? "ipv6_addr" : "ipv4_addr");
		text = at + strlen(ip ? "$ip" : "$addr");
	}
	buf_adds(ret, text);
}

/* ---- Describing services ---- */

void balance_item(struct balance_items *items, const char *set, const char *fmt, ...)
{
	char text[ITEM_MAX];
	va_list args;

	va_start(args, fmt);
	(void)vsnprintf(text, sizeof text, fmt, args);
	va_end(args);
	*LIST_ADD(items) = (struct balance_item){set, xstrdup(text)};
}

/*
 * A numgen counter belongs to one rule, so round-robin needs a chain per service. Each chain slows
 * down every transaction, so their number is limited. Hash and random chains are shared.
 */
static void pool_chain_add(struct balance_items *items, const struct net_service *s,
			   const struct balance_pool *pool, size_t shares)
{
	auto_free char *chain = NULL, *draw = NULL;

	if (s->by_source && shares > 1) {
		chain = xasprintf("%s_hash_%zu", pool->name, shares);
		draw = xasprintf("jhash %s saddr mod %zu seed 0x%x", family_word(s->family), shares,
				 pool->mark - s->number);
	} else if (s->number < LIMIT_BALANCE_TURNS && shares > 1) {
		chain = xasprintf("%s_round_robin_%u", pool->name, s->number);
		draw = xasprintf("numgen inc mod %zu", shares);
	} else {
		chain = xasprintf("%s_random_%zu", pool->name, shares);
		draw = xasprintf("numgen random mod %zu", shares);
	}
	balance_item(items, CHAINS, "%s : %s meta mark . %s map @shares %s", chain,
		     pool->before ? pool->before : "dnat to", draw, str_or_empty(pool->after));
	balance_item(items, "ways", "0x%x : jump %s", pool->mark, chain);
}

void balance_pool(struct balance_items *items, const struct net_service *s,
		  const struct balance_pool *pool)
{
	size_t n;
	auto_free uint32_t *shares = net_shares(pool->ends, s->by_source, &n);
	char text[NET_IP_TEXT];

	if (n)
		pool_chain_add(items, s, pool, n);
	else
		balance_item(items, "empty", "0x%x", pool->mark);
	for (size_t i = 0; i < n; i++) {
		const struct net_backend *end = &pool->ends->v[shares[i]];

		if (!(end->here && pool->skip_here))
			balance_item(items, "shares", "0x%x . %zu : %s", pool->mark, i,
				     net_ip_format(&end->ip, text));
	}
}

static int item_order(const void *pa, const void *pb)
{
	const struct balance_item *a = pa, *b = pb;
	int order = strcmp(a->set, b->set);

	return order ? order : strcmp(a->text, b->text);
}

static void items_of(const struct balance_site *site, const struct net_services *services,
		     uint8_t family, struct balance_items *ret)
{
	LIST_EACH (s, services)
		if ((*s)->family == family)
			site->items(*s, ret);
	if (ret->n)
		qsort(ret->v, ret->n, sizeof *ret->v, item_order);
}

static void items_done(struct balance_items *items)
{
	LIST_EACH (item, items)
		free(item->text);
	free(items->v);
}

/* ---- Writing the script ---- */

struct writer {
	struct buf *script;
	const char *table; /* family and name */
	const char *set;   /* of the unfinished line; NULL: none */
	unsigned count;    /* elements in that line */
};

static void line_end(struct writer *w)
{
	if (w->set)
		buf_adds(w->script, " }\n");
	w->set = NULL;
	w->count = 0;
}

/* Chains are never deleted here: other services may share them, and their number is limited. */
static void item_write(struct writer *w, const struct balance_item *item, bool add)
{
	const char *text = item->text, *value = strstr(text, BETWEEN);
	int all = (int)strlen(text), key = value ? (int)(value - text) : all;

	if (strcmp(item->set, CHAINS) == 0) {
		if (add)
			buf_addf(w->script,
				 "add chain %s %.*s\nflush chain %s %.*s\nadd rule %s %.*s %s\n",
				 w->table, key, text, w->table, key, text, w->table, key, text,
				 text + key + strlen(BETWEEN));
		return;
	}
	if (w->set && (strcmp(w->set, item->set) != 0 || w->count == ITEMS_A_LINE))
		line_end(w);
	if (!w->set)
		buf_addf(w->script, "%s element %s %s {", add ? "add" : "delete", w->table,
			 item->set);
	buf_addf(w->script, "%s %.*s", w->count++ ? "," : "", add ? all : key, text);
	w->set = item->set;
}

/* Writes each item that is not in `but`, skipping duplicates. */
static void items_write(struct writer *w, const struct balance_items *items,
			const struct balance_items *but, bool add)
{
	LIST_EACH (item, items) {
		if (item > items->v && item_order(item - 1, item) == 0)
			continue;
		if (!but->n || !bsearch(item, but->v, but->n, sizeof *item, item_order))
			item_write(w, item, add);
	}
	line_end(w);
}

/*
 * Whenever a jump is added to `ways`, the kernel checks all of its elements, so empty pools are in
 * a plain set. select_backend looks up twice, because a packet that races with a commit may find
 * nothing.
 */
static void base_write(struct writer *w, const struct balance_site *site, uint8_t family)
{
	auto_buf own = BUF_INIT(LIMIT_NFT_SCRIPT);

	site->base(site->arg, family, &own);
	buf_addf(w->script, "table %s {\n", w->table);
	balance_text(w->script, family,
		     "map ways { type mark : verdict; }\n"
		     "map shares { typeof meta mark . numgen inc mod 2 : $ip daddr; }\n"
		     "set empty { type mark; }\n"
		     "chain no_backends { meta l4proto tcp reject with tcp reset; reject; }\n"
		     "chain select_backend {\n"
		     "  meta mark vmap @ways; meta mark @empty goto no_backends\n"
		     "  meta mark vmap @ways; meta mark @empty goto no_backends; drop; }\n");
	balance_text(w->script, family, buf_text(&own));
	buf_adds(w->script, "}\n");
}

void balance_script(const char *tag, const struct balance_site *site, const struct net_change *c,
		    struct buf *ret)
{
	for (int v6 = 0; v6 < 2; v6++) {
		uint8_t family = v6 ? AF_INET6 : AF_INET;
		auto_free char *table = xasprintf("%s shoal_%s", family_word(family), tag);
		struct writer w = {.script = ret, .table = table};
		struct balance_items was = {0}, is = {0};

		/*
		 * Add before deleting, because deleting a missing table would fail the transaction.
		 */
		if (c->whole)
			buf_addf(ret, "add table %s\ndelete table %s\n", table, table);
		if (!site->has[v6])
			continue;
		if (c->whole)
			base_write(&w, site, family);
		else
			items_of(site, &c->was, family, &was);
		items_of(site, &c->is, family, &is);
		items_write(&w, &was, &is, false);
		items_write(&w, &is, &was, true);
		items_done(&was);
		items_done(&is);
	}
}

int balance_run(struct buf *script, struct err *e)
{
	if (buf_status(script) < 0)
		return err_set(e, -EMSGSIZE, "too many tasks for one nftables transaction");
	return script->len ? nft_run(buf_text(script), e) : 0;
}
