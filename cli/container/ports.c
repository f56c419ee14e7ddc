/*
 * The PORTS column of `ps`.
 *
 * The order is docker's: first runs of consecutive ports with the same address and protocol, then
 * ports that are published under a different number.
 */
#include "cli/container/ports.h"

#include <string.h>

#include "base/limits/daemon.h"
#include "base/mem.h"
#include "base/str.h"

static int ports_compare(const void *a, const void *b)
{
	const struct port_view *x = a;
	const struct port_view *y = b;
	int rc = (x->private_port > y->private_port) - (x->private_port < y->private_port);

	if (rc == 0)
		rc = strcmp(str_or_empty(x->ip), str_or_empty(y->ip));
	if (rc == 0)
		rc = (x->public_port > y->public_port) - (x->public_port < y->public_port);
	return rc ? rc : strcmp(str_or_empty(x->type), str_or_empty(y->type));
}

static void ports_address_add(struct buf *b, const char *ip)
{
	bool v6 = strchr(ip, ':') != NULL;

	buf_addf(b, "%s%s%s:", v6 ? "[" : "", ip, v6 ? "]" : "");
}

/* Returns true if the port is published under a different number. */
static bool is_mapped(const struct port_view *p)
{
	return p->ip && *p->ip && p->public_port != p->private_port;
}

/* Returns the port after `p` in its run, or NULL if `p` is the last. `v` is sorted. */
static const struct port_view *next_of(const struct port_view *p, const struct port_view *v,
				       size_t n)
{
	for (size_t i = (size_t)(p - v); i < n && v[i].private_port <= p->private_port + 1; i++)
		if (!is_mapped(&v[i]) && str_same(p->ip, v[i].ip) && str_same(p->type, v[i].type) &&
		    v[i].private_port == p->private_port + 1)
			return &v[i];
	return NULL;
}

static bool begins_run(const struct port_view *p, const struct port_view *v)
{
	for (size_t i = (size_t)(p - v); i-- > 0 && v[i].private_port + 1 >= p->private_port;)
		if (!is_mapped(&v[i]) && str_same(p->ip, v[i].ip) && str_same(p->type, v[i].type) &&
		    v[i].private_port + 1 == p->private_port)
			return false;
	return true;
}

static void run_add(struct buf *b, const struct port_view *first, const struct port_view *v,
		    size_t n)
{
	const struct port_view *last = first;
	auto_free char *range = NULL;

	for (const struct port_view *p = first; p; p = next_of(p, v, n))
		last = p;
	range = first == last ? xasprintf("%u", first->private_port)
			      : xasprintf("%u-%u", first->private_port, last->private_port);
	buf_adds(b, b->len ? ", " : "");
	if (first->ip && *first->ip) {
		ports_address_add(b, first->ip);
		buf_addf(b, "%s->", range);
	}
	buf_addf(b, "%s/%s", range, first->type ? first->type : "tcp");
}

char *ports_text(const struct port_view *ports, size_t n)
{
	struct buf b = BUF_INIT(LIMIT_HTTP_ANSWER);
	auto_free struct port_view *v = n ? xmemdup(ports, n * sizeof *v) : NULL; /* shallow copy */

	if (n)
		qsort(v, n, sizeof *v, ports_compare);
	for (size_t i = 0; i < n; i++)
		if (!is_mapped(&v[i]) && begins_run(&v[i], v))
			run_add(&b, &v[i], v, n);
	for (size_t i = 0; i < n; i++) {
		if (!is_mapped(&v[i]))
			continue;
		buf_adds(&b, b.len ? ", " : "");
		ports_address_add(&b, v[i].ip);
		buf_addf(&b, "%u->%u/%s", v[i].public_port, v[i].private_port,
			 v[i].type ? v[i].type : "tcp");
	}
	return buf_take(&b);
}
