/*
 * Address pools and the search for free subnets. See ipam.h.
 *
 * A pool is a bitmap whose pages are allocated on first use, so a /8 costs only as much memory as
 * is used of it.
 */
#include "model/allocation/ipam.h"

#include <string.h>
#include <sys/socket.h>

#include "base/mem.h"
#include "model/allocation/subnet_set.h"

#define PAGE_BITS 4096
#define WORD_BITS 64

struct addr_pool {
	struct net_prefix subnet;
	struct net_ip base;   /* the first address in the bitmap */
	uint32_t size;        /* the number of addresses in the bitmap */
	uint32_t first, last; /* the range, as offsets from `base` */
	uint32_t next;        /* the offset at which the next search starts */
	size_t used;
	uint64_t **pages;
	LIST_OF(struct net_ip) beyond; /* used addresses outside the bitmap */
};

/* The low 32 bits are enough for offsets, because a bitmap has at most 2^24 addresses. */

static uint32_t ip_low(const struct net_ip *ip)
{
	const uint8_t *b = ip->b + net_ip_size(ip->family) - 4;

	return (uint32_t)b[0] << 24 | (uint32_t)b[1] << 16 | (uint32_t)b[2] << 8 | b[3];
}

static void ip_low_set(struct net_ip *ip, uint32_t low)
{
	uint8_t *b = ip->b + net_ip_size(ip->family) - 4;

	for (int i = 3; i >= 0; i--, low >>= 8)
		b[i] = (uint8_t)low;
}

static unsigned host_bits(const struct net_prefix *p)
{
	return net_ip_size(p->ip.family) * 8 - p->len;
}

static uint32_t ipam_size_of(const struct net_prefix *p)
{
	return host_bits(p) >= 24 ? ADDR_POOL_MAX : (uint32_t)1 << host_bits(p);
}

/* Returns false if the address is outside the bitmap. */
static bool offset_of(const struct addr_pool *p, const struct net_ip *ip, uint32_t *ret)
{
	struct net_ip high = *ip;

	if (!net_prefix_contains(&p->subnet, ip))
		return false;
	*ret = ip_low(ip) - ip_low(&p->base);
	ip_low_set(&high, ip_low(&p->base));
	return *ret < p->size && net_ip_equal(&high, &p->base);
}

static struct net_ip ip_at(const struct addr_pool *p, uint32_t offset)
{
	struct net_ip ip = p->base;

	ip_low_set(&ip, ip_low(&ip) + offset);
	return ip;
}

static bool bit_get(const struct addr_pool *p, uint32_t i)
{
	const uint64_t *page = p->pages[i / PAGE_BITS];

	return page && (page[i % PAGE_BITS / WORD_BITS] >> i % WORD_BITS & 1);
}

static void bit_set(struct addr_pool *p, uint32_t i, bool on)
{
	uint64_t **page = &p->pages[i / PAGE_BITS];

	if (!*page) /* a small subnet needs only part of a page */
		*page = xcalloc((MIN_OF(p->size, PAGE_BITS) + WORD_BITS - 1) / WORD_BITS,
				sizeof(uint64_t));
	if (on)
		(*page)[i % PAGE_BITS / WORD_BITS] |= (uint64_t)1 << i % WORD_BITS;
	else
		(*page)[i % PAGE_BITS / WORD_BITS] &= ~((uint64_t)1 << i % WORD_BITS);
}

/* The network address is reserved, and in IPv4 the broadcast address too. */
static bool is_reserved(const struct addr_pool *p, uint32_t i)
{
	if (host_bits(&p->subnet) < 2 || !net_ip_equal(&p->base, &p->subnet.ip))
		return false;
	return i == 0 ||
	       (p->subnet.ip.family == AF_INET && host_bits(&p->subnet) <= 24 && i == p->size - 1);
}

/*
 * `range`, which may be NULL, limits what addr_pool_next() allocates. Returns -EINVAL unless it
 * lies within `subnet`.
 */
static int addr_pool_new(struct addr_pool **ret, const struct net_prefix *subnet,
			 const struct net_prefix *range, struct err *e)
{
	struct addr_pool *p = xcalloc(1, sizeof *p);
	struct net_prefix sub;

	p->subnet = net_prefix_subnet(subnet);
	p->base = p->subnet.ip;
	p->size = ipam_size_of(subnet);
	p->last = p->size - 1;
	if (range) {
		sub = net_prefix_subnet(range);
		if (range->len < subnet->len || !net_prefix_contains(subnet, &sub.ip)) {
			free(p);
			return err_set(e, -EINVAL, "the IP range is not within the subnet");
		}
		if (!offset_of(p, &sub.ip, &p->first)) {
			p->base = sub.ip;
			p->first = 0;
		}
		p->last = p->first + MIN_OF(ipam_size_of(range), p->size - p->first) - 1;
	}
	p->next = p->first;
	p->pages = xcalloc((p->size + PAGE_BITS - 1) / PAGE_BITS, sizeof(uint64_t *));
	*ret = p;
	return 0;
}

void addr_pool_free(struct addr_pool *p)
{
	if (!p)
		return;
	for (size_t i = 0; i < (p->size + PAGE_BITS - 1) / PAGE_BITS; i++)
		free(p->pages[i]);
	free(p->pages);
	free(p->beyond.v);
	free(p);
}

const struct net_prefix *addr_pool_subnet(const struct addr_pool *p)
{
	return &p->subnet;
}

static bool beyond_mark(struct addr_pool *p, const struct net_ip *ip, bool on)
{
	LIST_EACH (at, &p->beyond) {
		if (!net_ip_equal(at, ip))
			continue;
		if (!on)
			*at = p->beyond.v[--p->beyond.n];
		return !on;
	}
	if (on)
		*LIST_ADD(&p->beyond) = *ip;
	return on;
}

/* Returns false if the address is outside the subnet or already in that state. */
static bool address_mark(struct addr_pool *p, const struct net_ip *ip, bool on)
{
	uint32_t i;

	if (!offset_of(p, ip, &i))
		return net_prefix_contains(&p->subnet, ip) && beyond_mark(p, ip, on);
	if (bit_get(p, i) == on)
		return false;
	bit_set(p, i, on);
	return true;
}

bool addr_pool_take(struct addr_pool *p, const struct net_ip *ip)
{
	bool taken = address_mark(p, ip, true);

	p->used += taken;
	return taken;
}

bool addr_pool_drop(struct addr_pool *p, const struct net_ip *ip)
{
	bool dropped = address_mark(p, ip, false);

	p->used -= dropped;
	return dropped;
}

/* Finds the first free offset in [from, to], skipping full words. */
static bool free_find(const struct addr_pool *p, uint32_t from, uint32_t to, uint32_t *ret)
{
	for (uint32_t i = from; i <= to; i++) {
		const uint64_t *page = p->pages[i / PAGE_BITS];

		if (i % WORD_BITS == 0 && page && page[i % PAGE_BITS / WORD_BITS] == UINT64_MAX) {
			i += WORD_BITS - 1;
			continue;
		}
		if (bit_get(p, i) || is_reserved(p, i))
			continue;
		*ret = i;
		return true;
	}
	return false;
}

bool addr_pool_next(struct addr_pool *p, struct net_ip *ret)
{
	uint32_t i;

	if (!free_find(p, p->next, p->last, &i) &&
	    (p->next == p->first || !free_find(p, p->first, p->next - 1, &i)))
		return false;
	bit_set(p, i, true);
	p->used++;
	p->next = i < p->last ? i + 1 : p->first;
	*ret = ip_at(p, i);
	return true;
}

void addr_pool_rewind(struct addr_pool *p)
{
	uint32_t i = p->last;

	p->next = p->first;
	for (;; i--) {
		if (i % PAGE_BITS == PAGE_BITS - 1 && !p->pages[i / PAGE_BITS]) {
			if (i - p->first < PAGE_BITS)
				return;
			i -= PAGE_BITS - 1;
		} else if (bit_get(p, i)) {
			break;
		}
		if (i == p->first)
			return;
	}
	p->next = i < p->last ? i + 1 : p->first;
}

size_t addr_pool_used(const struct addr_pool *p)
{
	return p->used;
}

static void status_count(const struct addr_pool *p, uint32_t i, struct addr_pool_status *s)
{
	s->unavailable++;
	s->available -= i >= p->first && i <= p->last;
}

struct addr_pool_status addr_pool_status(const struct addr_pool *p)
{
	struct addr_pool_status s = {p->beyond.n, p->last - p->first + 1};
	const uint32_t ends[] = {0, p->size - 1};

	for (uint32_t i = 0; i < p->size; i++) {
		if (!p->pages[i / PAGE_BITS])
			i += PAGE_BITS - 1;
		else if (bit_get(p, i))
			status_count(p, i, &s);
	}
	for (size_t i = 0; i < ARRAY_LEN(ends); i++)
		if (is_reserved(p, ends[i]) && !bit_get(p, ends[i]))
			status_count(p, ends[i], &s);
	return s;
}

static int subnet_of(const struct ipam_pool *config, struct net_prefix *ret, struct err *e)
{
	if (!config->subnet || net_prefix_parse(config->subnet, ret) < 0)
		return err_set(e, -EINVAL,
			       "invalid subnet \"%.60s\": use CIDR notation, such as 10.1.0.0/24",
			       str_or_empty(config->subnet));
	*ret = net_prefix_subnet(ret);
	return 0;
}

/* Parses an address within `subnet`, with or without a prefix length. */
static int ipam_host_of(const struct net_prefix *subnet, const char *what, const char *text,
			struct net_ip *ret, struct err *e)
{
	struct net_prefix p;

	if (net_ip_parse(text, ret) < 0) {
		if (net_prefix_parse(text, &p) < 0)
			return err_set(e, -EINVAL, "invalid %s \"%.60s\": not an IP address", what,
				       text);
		*ret = p.ip;
	}
	if (!net_prefix_contains(subnet, ret))
		return err_set(e, -EINVAL, "%s %s is not within the subnet", what, text);
	return 0;
}

static int gateway_take(struct addr_pool *p, const struct ipam_pool *config, struct net_prefix *ret,
			struct err *e)
{
	struct net_ip ip;
	int rc;

	if (config->gateway && *config->gateway) {
		rc = ipam_host_of(&p->subnet, "gateway", config->gateway, &ip, e);
		if (rc < 0)
			return rc;
	} else {
		ip = p->subnet.ip;
		ip_low_set(&ip, ip_low(&ip) + (host_bits(&p->subnet) >= 2));
	}
	if (addr_pool_take(p, &ip))
		p->used--;
	*ret = (struct net_prefix){.ip = ip, .len = p->subnet.len};
	return 0;
}

static int aux_take(struct addr_pool *p, const struct ipam_pool *config, struct err *e)
{
	struct net_ip ip;

	for (size_t i = 0; i < config->aux.n; i++) {
		int rc = ipam_host_of(&p->subnet, "auxiliary address", config->aux.v[i].value, &ip,
				      e);

		if (rc < 0)
			return rc;
		if (!addr_pool_take(p, &ip))
			return err_set(
				e, -EINVAL,
				"auxiliary address %s is already used by the gateway or another "
				"auxiliary address: remove it, or choose another --gateway",
				config->aux.v[i].value);
		p->used--;
	}
	return 0;
}

int addr_pool_of(struct addr_pool **ret, const struct ipam_pool *config,
		 struct net_prefix *ret_gateway, struct err *e)
{
	struct net_prefix subnet, range, gateway;
	bool ranged = config->range && *config->range;
	struct addr_pool *p = NULL;
	int rc = subnet_of(config, &subnet, e);

	if (rc < 0)
		return rc;
	if (ranged && net_prefix_parse(config->range, &range) < 0)
		return err_set(e, -EINVAL, "invalid IP range \"%.60s\"", config->range);
	rc = addr_pool_new(&p, &subnet, ranged ? &range : NULL, e);
	if (rc < 0)
		return rc;
	rc = gateway_take(p, config, &gateway, e);
	if (rc == 0)
		rc = aux_take(p, config, e);
	if (rc < 0) {
		addr_pool_free(p);
		return rc;
	}
	if (ret_gateway)
		*ret_gateway = gateway;
	*ret = p;
	return 0;
}

int ipam_pool_requested_len(const struct ipam_pool *config)
{
	struct net_prefix p;

	if (net_prefix_parse(config->subnet, &p) < 0 ||
	    !net_ip_equal(&p.ip, &(struct net_ip){.family = p.ip.family}))
		return -1;
	return p.len;
}

int ipam_pool_check(const struct ipam_pool *config, struct err *e)
{
	struct addr_pool *p = NULL;
	int rc;

	if (ipam_pool_requested_len(config) >= 0 &&
	    (str_is_set(config->gateway) || str_is_set(config->range) || config->aux.n))
		return err_set(e, -EINVAL,
			       "subnet %s is chosen from the address pools, so it cannot have a "
			       "gateway, range or auxiliary address: specify the subnet's address",
			       config->subnet);
	rc = addr_pool_of(&p, config, NULL, e);
	if (rc == 0)
		addr_pool_free(p);
	return rc;
}

bool network_spec_has_family(const struct network_spec *s, uint8_t family)
{
	return family == AF_INET6 ? s->enable_ipv6 : !s->enable_ipv4 || *s->enable_ipv4;
}

uint8_t ipam_pool_family(const struct ipam_pool *config, const struct network_spec *s)
{
	struct net_prefix subnet;

	if (net_prefix_parse(config->subnet, &subnet) == 0)
		return subnet.ip.family;
	return network_spec_has_family(s, AF_INET) ? AF_INET : AF_INET6;
}

int ipam_multicast_check(const struct net_prefix *subnet, struct err *e)
{
	char text[NET_PREFIX_TEXT];
	struct net_prefix multicast;

	(void)net_prefix_parse(subnet->ip.family == AF_INET ? "224.0.0.0/4" : "ff00::/8",
			       &multicast);
	if (!net_prefix_contains(&multicast, &subnet->ip))
		return 0;
	return err_set(
		e, -EINVAL,
		"subnet %s consists of multicast addresses: use a unicast subnet, such as one "
		"in 10.0.0.0/8 or fd00::/8",
		net_prefix_format(subnet, text));
}

int ipam_pool_capacity_check(const struct ipam_pool *config, struct err *e)
{
	struct addr_pool *pool = NULL;
	struct net_ip first;
	bool has_free;
	int rc = addr_pool_of(&pool, config, NULL, e);

	if (rc < 0)
		return rc;
	has_free = addr_pool_next(pool, &first);
	rc = ipam_multicast_check(&pool->subnet, e);
	addr_pool_free(pool);
	if (rc < 0)
		return rc;
	if (!has_free)
		return err_set(e, -EINVAL,
			       "subnet %s has no address left for a container: use a larger subnet "
			       "or range",
			       config->subnet);
	return 0;
}

bool subnet_next(const struct net_prefix *pools, size_t n_pools, uint8_t len,
		 const struct net_prefix *taken, size_t n_taken, const struct net_prefix *after,
		 struct net_prefix *ret)
{
	struct subnet_set set = {0};
	bool found;

	for (size_t i = 0; i < n_taken; i++)
		subnet_set_add(&set, &taken[i]);
	found = subnet_set_next(&set, pools, n_pools, len, after, ret);
	subnet_set_done(&set);
	return found;
}
