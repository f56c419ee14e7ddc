/*
 * Tests the load balancer (net/balance/balance.h, net/balance/vip.h).
 *
 * They cover the assignment of shares by weight and by source, and check that random incremental
 * changes give the same table as a full rewrite. Traffic is tested with real daemons in
 * tests/cluster.
 */
#include "unit/net/world.h"

#include "base/limits/network/balancer.h"
#include "net/balance/mesh.h"
#include "net/balance/vip.h"

static struct net_ip ip_at(unsigned n)
{
	return (struct net_ip){AF_INET, {10, (uint8_t)(n >> 16), (uint8_t)(n >> 8), (uint8_t)n}};
}

static struct net_backends ends_of(unsigned first, unsigned n)
{
	struct net_backends ends = {0};

	for (unsigned i = first; i < first + n; i++)
		*LIST_ADD(&ends) = (struct net_backend){
			.ip = ip_at(i), .key = i, .weight = 1, .here = i % 3 == 0};
	return ends;
}

static size_t shares_of(const uint32_t *shares, size_t n, uint32_t end)
{
	size_t found = 0;

	for (size_t i = 0; i < n; i++)
		found += shares[i] == end;
	return found;
}

static void weights_keep_their_proportions(void **state)
{
	struct net_backend v[] = {{.weight = 20}, {.weight = 60}, {.weight = 40, .here = true}};
	size_t n;
	auto_free uint32_t *shares = net_shares(&(struct net_backends){.v = v, .n = 3}, false, &n);

	assert_int_equal(n, 6);
	assert_memory_equal(shares, ((uint32_t[]){1, 2, 1, 2, 0, 1}), 6 * sizeof *shares);
}

static void shares_are_bounded_and_leave_nobody_out(void **state)
{
	for (unsigned count = 100; count <= 10000; count *= 10) {
		struct net_backends ends = ends_of(1, count);
		auto_free uint32_t *shares = NULL;
		size_t n;

		for (size_t i = 1; i < ends.n; i++)
			ends.v[i].weight = LIMIT_BALANCE_WEIGHT;
		shares = net_shares(&ends, false, &n);
		assert_in_range(n, count, MAX_OF(count, (unsigned)LIMIT_BALANCE_SLOTS));
		assert_int_equal(shares_of(shares, n, 0), 1);
		free(ends.v);
	}
}

static void sources_move_only_to_a_new_end(void **state)
{
	struct net_backends ends = ends_of(1, 8), fewer = {.v = ends.v, .n = 7};
	size_t n, n_before;
	auto_free uint32_t *before = net_shares(&fewer, true, &n_before);
	auto_free uint32_t *after = net_shares(&ends, true, &n);

	assert_int_equal(n, n_before);
	for (size_t i = 0; i < n; i++)
		assert_true(after[i] == before[i] || after[i] == 7);
	for (uint32_t end = 0; end < 8; end++)
		assert_in_range(shares_of(after, n, end), n / 8 * 3 / 4, n / 8 * 5 / 4);
	free(ends.v);
}

static void canaries_get_their_part_of_any_hundred_connections(void **state)
{
	for (unsigned count = 2; count <= 2000; count *= 10) {
		struct net_backends ends = ends_of(1, count);

		for (size_t i = 0; i < ends.n; i++)
			ends.v[i].canary = i % 2;
		for (uint32_t percent = 0; percent <= 100; percent++) {
			auto_free uint32_t *shares = NULL;
			size_t n, canaries = 0;

			ends.canary_part = percent * NET_CANARY_SCALE / 100;
			shares = net_shares(&ends, false, &n);
			for (size_t i = 1; i <= n; i++) {
				canaries += ends.v[shares[i - 1]].canary;
				assert_int_equal(canaries, i * percent / 100);
			}
			assert_int_equal(n % 100, 0);
		}
		free(ends.v);
	}
}

static void sources_move_only_to_a_canary(void **state)
{
	struct net_backends ends = ends_of(1, 8), stable = {.v = ends.v, .n = 7};
	size_t n, n_before;
	auto_free uint32_t *before = net_shares(&stable, true, &n_before);
	auto_free uint32_t *after = NULL;

	ends.v[7].canary = true;
	ends.canary_part = NET_CANARY_SCALE / 20;
	after = net_shares(&ends, true, &n);
	assert_int_equal(n, n_before);
	for (size_t i = 0; i < n; i++)
		assert_true(after[i] == before[i] || after[i] == 7);
	assert_int_equal(shares_of(after, n, 7), n / 20);
	free(ends.v);
}

static void turns_stay_and_a_local_backend_leads(void **state)
{
	struct net_backends was = {0};

	for (unsigned step = 0, seed = 1; step < 200; step++) {
		struct net_backends all = ends_of(1, 12), is = {.v = all.v};
		size_t n, moved = 0, local = 0;
		auto_free uint32_t *shares = NULL;

		LIST_EACH (end, &all)
			if (rand_r(&seed) % 3)
				is.v[is.n++] = *end;
		net_turns_assign(&is, &was);
		shares = net_shares(&is, false, &n);
		assert_int_equal(n, is.n);
		LIST_EACH (end, &is) {
			assert_int_equal(shares_of(shares, n, (uint32_t)(end - is.v)), 1);
			local += end->here;
			LIST_EACH (old, &was)
				moved += old->key == end->key && old->turn <= n &&
					 old->turn != end->turn;
		}
		assert_in_range(moved, 0, 2);
		assert_true(!local || is.v[shares[0]].here);
		free(was.v);
		was = is;
	}
	free(was.v);
}

static void the_last_pair_is_no_broadcast(void **state)
{
	struct net_ip ip = net_mesh_pair(AF_INET, LIMIT_MESH_NODES, LIMIT_MESH_NODES);
	char text[NET_IP_TEXT];

	assert_string_equal(net_ip_format(&ip, text), "255.255.191.254");
}

struct router {
	struct net_host host;
	struct net_prefix gateway;
	struct net_vips vips;
	struct net_change all;
	int netns;
};

static struct net_service *service_new(unsigned number, unsigned shape)
{
	struct net_service *s = xcalloc(1, sizeof *s);

	*s = (struct net_service){.family = AF_INET,
				  .number = number,
				  .by_source = shape % 17 == 16,
				  .tasks = ends_of(0x10000 + number * 8 + shape % 3, shape % 5),
				  .vip = ip_at(2 + number)};
	return s;
}

static void router_open(struct router *r, const char *id, unsigned services)
{
	const struct net_overlay o = {
		.id = id, .vni = 4097, .data_ip = ip_of("127.0.0.1"), .mtu = 1450};
	struct err e = ERR_INIT;

	*r = (struct router){
		.host = {.netns_fd = world_netns(), .tag = "t", .netns_dir = world_dir},
		.gateway = prefix_of("10.0.0.1/8"),
		.vips = {id, {&r->gateway, 1}},
		.all.whole = true};
	assert_ok(net_overlay_create(&r->host, &o, NULL, NULL, &e), &e);
	r->netns = net_overlay_open(&r->host, id, &e);
	for (unsigned i = 0; i < services; i++)
		*LIST_ADD(&r->all.is) = service_new(i, 2);
	assert_ok(net_vips_change(&r->host, &r->vips, &r->all, &e), &e);
}

static void router_close(struct router *r)
{
	assert_int_equal(net_overlay_remove(&r->host, r->vips.overlay, NULL), 0);
	LIST_EACH (s, &r->all.is)
		net_service_free(*s);
	free(r->all.is.v);
	close(r->netns);
	close(r->host.netns_fd);
}

static char *elements_of(const struct router *r)
{
	return world_out(r->netns, "for s in 'map ip shoal_t shares' 'map ip shoal_t ways' "
				   "'set ip shoal_t selves'; do nft list $s; done");
}

static void changes_end_where_a_whole_table_does(void **state)
{
	auto_free char *changed = NULL, *whole = NULL;
	struct err e = ERR_INIT;
	struct router r;

	router_open(&r, "changes", 4);
	for (unsigned step = 0, seed = 1; step < 60; step++) {
		struct net_service **at = &r.all.is.v[step % 4], *was = *at;
		const struct net_change c = {.was = {&was, 1}, .is = {at, 1}};

		*at = service_new(step % 4, (unsigned)rand_r(&seed));
		assert_ok(net_vips_change(&r.host, &r.vips, &c, &e), &e);
		net_service_free(was);
	}
	changed = elements_of(&r);
	assert_ok(net_vips_change(&r.host, &r.vips, &r.all, &e), &e);
	whole = elements_of(&r);
	assert_non_null(strstr(whole, " : 10.1.0."));
	assert_string_equal(changed, whole);
	router_close(&r);
}

static void rules_do_not_grow_with_services(void **state)
{
	auto_free char *rules = NULL;
	struct router r;

	router_open(&r, "many", 10000);
	rules = world_out(r.netns, "nft --terse list table ip shoal_t | grep -c 'dnat to'");
	assert_int_equal(strtol(rules, NULL, 10), LIMIT_BALANCE_TURNS + 1);
	world_shows(r.netns, "10.0.39.17 : 0x7390270f", "nft list map ip shoal_t vips");
	router_close(&r);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(weights_keep_their_proportions),
		TEST(shares_are_bounded_and_leave_nobody_out),
		TEST(sources_move_only_to_a_new_end),
		TEST(canaries_get_their_part_of_any_hundred_connections),
		TEST(sources_move_only_to_a_canary),
		TEST(turns_stay_and_a_local_backend_leads),
		TEST(the_last_pair_is_no_broadcast),
		TEST(changes_end_where_a_whole_table_does),
		TEST(rules_do_not_grow_with_services),
	};
	int rc;

	if (!world_begin())
		return SKIP_TESTS(tests, NEEDS_PRIVILEGES);
	rc = RUN_TESTS(tests);
	world_end();
	return rc;
}
