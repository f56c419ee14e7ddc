/*
 * Tests of the limits of the net layer: netlink, nftables scripts and sets, and idle clients.
 */
#include "unit/limits/rig.h"
#include "unit/net/dns_site.h"

#include <linux/netfilter.h>
#include <linux/netfilter/nf_tables.h>
#include <linux/netfilter/nfnetlink.h>
#include <linux/rtnetlink.h>

#include "base/limits/network/balancer.h"
#include "base/limits/network/dns.h"
#include "net/balance/balance_script.h"
#include "net/balance/vip.h"
#include "net/bridge/relay6to4.h"
#include "net/firewall/nft.h"
#include "net/firewall/nft_batch.h"
#include "net/firewall/watch.h"
#include "net/kernel/link.h"
#include "net/kernel/monitor.h"
#include "net/overlay/tunnel_filter.h"

WRAP(balance_script);
WRAP(link_each);
WRAP(nft_run);
WRAP(nl_dump);

static struct net_host host = {.tag = "t", .netns_dir = world_dir};
static struct err err;

/* Moves the thread to a new namespace. */
static int setup(void **state)
{
	host.netns_fd = world_netns();
	world_visit(host.netns_fd);
	return 0;
}

static int teardown(void **state)
{
	return close(host.netns_fd);
}

static int netlink_open(int netns, int protocol)
{
	int fd = -1;

	assert_ok(nl_open(netns, protocol, &fd, &err), &err);
	return fd;
}

/* ---- Netlink requests ---- */

/* Adds a request of `size` bytes that sets the MTU of the loopback interface. */
static void mtu_request_add(struct nl_batch *b, uint32_t mtu, size_t size)
{
	static const char zeros[LIMIT_NETLINK_MESSAGE];

	link_set_begin(b, "set the MTU", 1, "lo", 0);
	nl_attr_u32(b, IFLA_MTU, mtu);
	nl_attr(b, IFLA_PAD, zeros, size - (b->buf.len - b->message) - NLA_HDRLEN);
	nl_end(b);
}

static unsigned mtu_get(int nl)
{
	struct link lo = {0};

	assert_ok(link_get(nl, "lo", &lo, &err), &err);
	return lo.mtu;
}

static void an_oversized_request_is_an_error(void **state)
{
	auto_close int nl = netlink_open(-1, NETLINK_ROUTE);
	auto_batch b = NL_BATCH_INIT;

	mtu_request_add(&b, 2000, LIMIT_NETLINK_MESSAGE);
	assert_ok(nl_send(nl, &b, &err), &err);
	mtu_request_add(&b, 3000, LIMIT_NETLINK_MESSAGE + 1);
	assert_int_equal(nl_send(nl, &b, &err), -EMSGSIZE);
	assert_int_equal(mtu_get(nl), 2000);
}

static void no_part_of_an_oversized_batch_is_sent(void **state)
{
	const unsigned fit = LIMIT_NETLINK_BATCH / LIMIT_NETLINK_MESSAGE;
	auto_close int nl = netlink_open(-1, NETLINK_ROUTE);
	const unsigned before = mtu_get(nl);
	auto_batch b = NL_BATCH_INIT;

	for (unsigned n = fit + 1; n >= fit; n--) {
		for (unsigned i = 1; i <= n; i++)
			mtu_request_add(&b, 2000 + i, LIMIT_NETLINK_MESSAGE);
		assert_int_equal(nl_send(nl, &b, &err), n > fit ? -EMSGSIZE : 0);
		assert_int_equal(mtu_get(nl), n > fit ? before : 2000 + fit);
	}
	for (unsigned i = 1; i <= 3 * fit; i++) {
		mtu_request_add(&b, 3000 + i, LIMIT_NETLINK_MESSAGE);
		assert_ok(nl_send_if_full(nl, &b, &err), &err);
	}
	assert_ok(nl_send(nl, &b, &err), &err);
	assert_int_equal(mtu_get(nl), 3000 + 3 * fit);
}

/* ---- Interfaces and addresses ---- */

/* If set, the numbers that dumps report. The kernel would need minutes to create so many. */
static int fake_links, fake_addresses;

int wrap_link_each(int nl, link_fn fn, void *arg, struct err *e)
{
	int rc = fake_links ? 0 : real_link_each(nl, fn, arg, e);

	for (int i = 1; rc == 0 && i <= fake_links; i++)
		rc = fn(arg, &(struct link){.index = i});
	return rc;
}

int wrap_nl_dump(int fd, struct nl_batch *b, nl_message_fn fn, void *arg, struct err *e)
{
	auto_batch address = NL_BATCH_INIT;
	int rc = 0;

	if (!fake_addresses || ((const struct nlmsghdr *)b->buf.p)->nlmsg_type != RTM_GETADDR)
		return real_nl_dump(fd, b, fn, arg, e);
	link_addr_add(&address, 1, &(struct net_prefix){ip_of("192.0.2.1"), 24});
	for (int i = 0; rc == 0 && i < fake_addresses; i++)
		rc = fn(arg, (const struct nlmsghdr *)address.buf.p);
	return rc;
}

static void too_many_interfaces_or_addresses_are_reported(void **state)
{
	auto_free struct net_prefix *subnets = NULL;
	struct net_ips ips = {0};
	size_t n;

	fake_links = fake_addresses = LIMIT_HOST_DEVICES;
	assert_ok(net_host_subnets(&host, &subnets, &n, &err), &err);
	fake_links++;
	assert_int_equal(net_host_subnets(&host, &subnets, &n, &err), -E2BIG);
	assert_contains(err.msg, "more than 65536 network interfaces");
	fake_addresses++;
	err = ERR_INIT;
	assert_int_equal(net_addresses(host.netns_fd, &ips, &err), -E2BIG);
	fake_links = fake_addresses = 0;
	assert_contains(err.msg, "more than 65536 IP addresses");
}

/* ---- Notifications ---- */

struct notices {
	unsigned all, lost;
};

static void notice_count(void *arg, const struct net_notice *n)
{
	struct notices *count = arg;

	count->all++;
	count->lost += n->any;
}

/* A socket pair replaces the netlink socket, because the kernel chooses its datagrams' sizes. */
static void notifications_open(int ret[2])
{
	assert_int_equal(socketpair(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0, ret), 0);
	assert_int_equal(
		setsockopt(ret[1], SOL_SOCKET, SO_SNDBUFFORCE, &(int){4 << 20}, sizeof(int)), 0);
}

static void notifications_send(int fd, unsigned n, uint32_t size)
{
	auto_free struct nlmsghdr *m = xcalloc(1, size);

	m->nlmsg_len = size;
	for (unsigned i = 0; i < n; i++)
		assert_int_equal(send(fd, m, size, 0), size);
}

static void an_oversized_notification_counts_as_lost(void **state)
{
	struct net_rules_seen seen = {0};
	struct notices count = {0};
	int fds[2];

	notifications_open(fds);
	for (unsigned over = 0; over <= 1; over++) {
		notifications_send(fds[1], 1, LIMIT_RULES_MESSAGE + over);
		net_monitor_read(fds[0], notice_count, &count);
		assert_int_equal(count.lost, over);
		notifications_send(fds[1], 1, LIMIT_RULES_MESSAGE + over);
		net_watch_read(&(struct net_watch){.fd = fds[0]}, &seen);
		assert_int_equal(seen.lost, over);
	}
	close(fds[0]);
	close(fds[1]);
}

static void further_notifications_wait_for_the_next_read(void **state)
{
	struct notices count = {0};
	int fds[2];

	notifications_open(fds);
	notifications_send(fds[1], 2 * LIMIT_RULES_MESSAGES + 1, NLMSG_HDRLEN);
	net_monitor_read(fds[0], notice_count, &count);
	assert_int_equal(count.all, LIMIT_RULES_MESSAGES);
	net_watch_read(&(struct net_watch){.fd = fds[0]}, &(struct net_rules_seen){0});
	net_monitor_read(fds[0], notice_count, &count);
	assert_int_equal(count.all, LIMIT_RULES_MESSAGES + 1);
	close(fds[0]);
	close(fds[1]);
}

/* ---- nftables ---- */

static size_t script_len; /* of the last script */
static size_t padding;    /* spaces before a load balancer's script, in place of other services */
static bool dry_run;

int wrap_nft_run(const char *script, struct err *e)
{
	script_len = strlen(script);
	return dry_run ? 0 : real_nft_run(script + padding, e);
}

void wrap_balance_script(const char *tag, const struct balance_site *site,
			 const struct net_change *c, struct buf *ret)
{
	if (padding) {
		assert_int_equal(buf_reserve(ret, padding), 0);
		memset(ret->p, ' ', padding);
		ret->len = padding;
	}
	real_balance_script(tag, site, c, ret);
}

static int nodes_allow(const struct net_tunnel_filter *f, size_t n)
{
	auto_free struct net_tunnel_change *v = xcalloc(n, sizeof *v);

	for (size_t i = 0; i < n; i++)
		v[i] = (struct net_tunnel_change){{AF_INET, {192, 0, 2, 77}}, true};
	return net_tunnel_filter_change(&host, f, v, n, &err);
}

static void no_part_of_an_oversized_script_is_applied(void **state)
{
	const struct net_tunnel_filter f = {.local = ip_of("192.0.2.1"),
					    .vnis = {(uint32_t[]){4097}, 1}};
	size_t fit;

	assert_ok(net_tunnel_filter_set(&host, &f, &err), &err);
	dry_run = true;
	assert_ok(nodes_allow(&f, 1), &err);
	fit = LIMIT_NFT_SCRIPT / script_len;
	assert_ok(nodes_allow(&f, fit), &err);
	dry_run = false;
	assert_int_equal(nodes_allow(&f, fit + 1), -E2BIG);
	assert_contains(err.msg, "too many nodes");
	world_hides(host.netns_fd, "192.0.2.77", "nft list ruleset");
	assert_ok(nodes_allow(&f, 1), &err);
	world_shows(host.netns_fd, "192.0.2.77", "nft list ruleset");
}

static struct net_prefix gateway = {{AF_INET, {10, 0, 0, 1}}, 8};
static const struct net_vips vips = {"overlay", {&gateway, 1}};

/* Creates an overlay with a load balancer, and returns its namespace. */
static int router_open(void)
{
	const struct net_overlay o = {
		.id = vips.overlay, .vni = 4097, .data_ip = ip_of("127.0.0.1"), .mtu = 1450};

	assert_ok(net_overlay_create(&host, &o, NULL, NULL, &err), &err);
	assert_ok(net_vips_change(&host, &vips, &(struct net_change){.whole = true}, &err), &err);
	return net_overlay_open(&host, o.id, &err);
}

static int service_add(uint8_t number)
{
	struct net_service s = {
		.family = AF_INET, .number = number, .vip = {AF_INET, {10, 0, 1, number}}};
	struct net_service *added = &s;

	return net_vips_change(&host, &vips, &(struct net_change){.is = {&added, 1}}, &err);
}

static void no_part_of_an_oversized_balancer_update_is_applied(void **state)
{
	auto_close int router = router_open();

	assert_ok(service_add(1), &err);
	padding = LIMIT_BALANCE_SCRIPT - script_len + 1;
	assert_int_equal(service_add(2), -EMSGSIZE);
	assert_contains(err.msg, "too many tasks");
	padding--;
	assert_ok(service_add(3), &err);
	padding = 0;
	world_hides(router, "10.0.1.2", "nft list map ip shoal_t vips");
	world_shows(router, "10.0.1.3", "nft list map ip shoal_t vips");
	assert_ok(net_overlay_remove(&host, vips.overlay, &err), &err);
}

/* Adds `n` consecutive addresses to the set of clients, as their packets would. */
static int clients_add(int nl, uint32_t first, uint32_t n)
{
	enum { PER_MESSAGE = 56 };
	const struct nfgenmsg head = {.nfgen_family = NFPROTO_BRIDGE};
	auto_batch b = NL_BATCH_INIT;

	nft_batch_begin(&b);
	while (n > 0) {
		nl_begin(&b, "add clients", 0, NFNL_SUBSYS_NFTABLES << 8 | NFT_MSG_NEWSETELEM,
			 NLM_F_CREATE, &head, sizeof head);
		nl_attr_str(&b, NFTA_SET_ELEM_LIST_TABLE, "shoal_t");
		nl_attr_str(&b, NFTA_SET_ELEM_LIST_SET, "clients_ip");
		nl_nest(&b, NFTA_SET_ELEM_LIST_ELEMENTS);
		for (int i = 0; i < PER_MESSAGE && n > 0; i++, n--) {
			nl_nest(&b, NFTA_LIST_ELEM);
			nl_nest(&b, NFTA_SET_ELEM_KEY);
			nl_attr_u32(&b, NFTA_DATA_VALUE, htonl(10u << 24 | first++));
			nl_unnest(&b);
			nl_unnest(&b);
		}
		nl_unnest(&b);
		nl_end(&b);
	}
	return nft_batch_commit(nl, &b, &err);
}

static void a_full_set_of_clients_refuses_only_new_ones(void **state)
{
	enum { PER_BATCH = 2048 };
	auto_close int router = router_open(), nl = netlink_open(router, NETLINK_NETFILTER);

	/* An insertion fails while the kernel is behind with growing its hash table. */
	for (uint32_t i = 0; i < LIMIT_BALANCE_CLIENTS; i += PER_BATCH)
		REPEAT_UNTIL((void)0, clients_add(nl, i, PER_BATCH) == 0);
	assert_int_equal(clients_add(nl, LIMIT_BALANCE_CLIENTS, 1), -ENFILE);
	assert_ok(service_add(1), &err);
	assert_ok(net_overlay_remove(&host, vips.overlay, &err), &err);
}

/* ---- Idle clients ---- */

static void an_idle_dns_connection_is_closed(void **state)
{
	struct site *s = site_new();
	auto_close int fd = tcp_client(s);
	struct reply response;
	uint8_t query[64];

	clock_stop();
	loop_advance(&s->loop, 0);
	loop_advance(&s->loop, LIMIT_DNS_IDLE_MS - 1);
	tcp_send(fd, query, make_query(query, 1, "web", DNS_A, 0));
	tcp_receive(s, fd, &response);
	assert_after(&s->loop, LIMIT_DNS_IDLE_MS, 0, is_readable(fd));
	assert_int_equal(recv(fd, query, 1, 0), 0);
	clock_resume();
	site_free(s);
}

static bool relay_target(void *arg, const char *arrival, struct net_relay6to4_target *ret)
{
	*ret = (struct net_relay6to4_target){ip_of("127.0.0.1"), "lo"};
	return true;
}

/* Advances the clock, and waits for the relays' periodic timer, which is the kernel's. */
static void relays_advance(struct net_relay6to4_set *all, int64_t ms)
{
	clock_advance(ms);
	assert_true(world_poll(net_relay6to4_set_fd(all), POLLIN));
	net_relay6to4_set_turn(all);
}

static void an_idle_udp_client_loses_its_socket_until_it_sends_again(void **state)
{
	struct sockaddr_in target = {0};
	auto_close int server = bound_socket(SOCK_DGRAM, &target);
	const struct net_port port = {.protocol = NET_PORT_UDP, .to_port = ntohs(target.sin_port)};
	const struct net_ip ip = ip_of("::1");
	auto_close int published = world_server(host.netns_fd, &ip, SOCK_DGRAM, 80);
	auto_close int client = world_socket(host.netns_fd, AF_INET6, SOCK_DGRAM, 0);
	struct sockaddr_storage at;
	const socklen_t len = net_ip_sockaddr(&ip, 80, &at);
	struct net_relay6to4_set *all = NULL;
	struct net_relay6to4 *relay = NULL;

	clock_stop();
	assert_ok(net_relay6to4_set_new(&all, &err), &err);
	assert_ok(net_relay6to4_begin(all, published, &port, relay_target, NULL, &relay, &err),
		  &err);
	assert_int_equal(connect(client, (struct sockaddr *)&at, len), 0);
	assert_int_equal(send(client, "x", 1, 0), 1);
	REPEAT_UNTIL(net_relay6to4_set_turn(all), recv(server, &(char){0}, 1, 0) == 1);
	relays_advance(all, LIMIT_RELAY6TO4_IDLE_MS - 1);
	world_shows(host.netns_fd, "127.0.0.1", "ss -un4");
	relays_advance(all, 1);
	world_hides(host.netns_fd, "127.0.0.1", "ss -un4");
	assert_int_equal(send(client, "x", 1, 0), 1);
	REPEAT_UNTIL(net_relay6to4_set_turn(all), is_readable(server));
	net_relay6to4_end(relay);
	net_relay6to4_set_free(all);
	clock_resume();
}

#define FIXTURE_TEST(fn) cmocka_unit_test_setup_teardown(fn, setup, teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		FIXTURE_TEST(an_oversized_request_is_an_error),
		FIXTURE_TEST(no_part_of_an_oversized_batch_is_sent),
		FIXTURE_TEST(too_many_interfaces_or_addresses_are_reported),
		FIXTURE_TEST(an_oversized_notification_counts_as_lost),
		FIXTURE_TEST(further_notifications_wait_for_the_next_read),
		FIXTURE_TEST(no_part_of_an_oversized_script_is_applied),
		FIXTURE_TEST(no_part_of_an_oversized_balancer_update_is_applied),
		FIXTURE_TEST(a_full_set_of_clients_refuses_only_new_ones),
		FIXTURE_TEST(an_idle_dns_connection_is_closed),
		FIXTURE_TEST(an_idle_udp_client_loses_its_socket_until_it_sends_again),
	};
	int rc;

	if (!world_begin())
		return SKIP_TESTS(tests, NEEDS_PRIVILEGES);
	rc = RUN_TESTS(tests);
	world_end();
	return rc;
}
