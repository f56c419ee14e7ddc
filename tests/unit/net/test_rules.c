/*
 * Tests coexistence with other firewalls.
 *
 * Foreign changes to the ruleset must be detected (net/firewall/watch.h), our table must be
 * restored (net/bridge/rules.h), and the diagnosis of dropped traffic (net/firewall_diagnose.h)
 * must agree with real traffic.
 */
#include "unit/net/place.h"

#include "base/limits/network/network.h"
#include "net/bridge/rules.h"
#include "net/firewall/foreign_firewall.h"
#include "net/firewall/verdict.h"
#include "net/firewall/watch.h"
#include "net/firewall_diagnose.h"
#include "net/sweep.h"

#define OURS "1936195585" /* LINK_GROUP in decimal, as the warnings print it */

static struct net_rules_seen seen_after(struct net_watch *w)
{
	struct net_rules_seen seen = {0};

	net_watch_read(w, &seen);
	assert_false(seen.lost);
	return seen;
}

static void others_are_told_from_ourselves(void **state)
{
	static const struct {
		const char *command;
		bool own, forward;
	} cases[] = {
		{"nft add table ip x", false, false},
		{"nft flush ruleset", true, true},
		{"nft flush table inet shoal_test1", true, false},
		{"nft flush chain inet shoal_test1 forward", true, false},
		{"nft flush set inet shoal_test1 bridges", true, false},
		{"nft delete table inet shoal_test1", true, false},
		{"iptables -F FORWARD", false, true},
		{"ip6tables -F", false, true},
		{"nft add table inet firewalld", false, false},
		{"iptables -A INPUT -j ACCEPT && iptables -F INPUT", false, false},
	};
	struct place p = place_new();
	struct net_bridge a = bridge_a();
	struct net_rules all = {.bridges = &a, .bridge_count = 1};
	struct net_watch w = NET_WATCH_INIT;
	struct err e = ERR_INIT;

	assert_ok(net_watch_open(&p.h, &w, &e), &e);
	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		struct net_rules_seen seen;

		bridge_make(&p, &a);
		assert_int_equal(net_rules_restore(&p.h, &all, false, &e), 1);
		seen = seen_after(&w);
		assert_false(seen.own);
		assert_ok(net_foreign_iptables(&p.h, &e), &e);
		(void)seen_after(&w);
		world_run(p.host, "%s", cases[i].command);
		seen = seen_after(&w);
		assert_int_equal(seen.firewalld, strstr(cases[i].command, "firewalld") != NULL);
		if (seen.own != cases[i].own || seen.forward != cases[i].forward || !seen.others)
			fail_msg("%s: own %d, forward %d, others %d", cases[i].command, seen.own,
				 seen.forward, seen.others);
		assert_true(w.guard); /* forwarding was off before */
	}
	net_watch_close(&w);
	place_done(&p);
}

static void the_table_comes_back_whole(void **state)
{
	struct place p = place_new();
	struct net_bridge a = bridge_a();
	struct net_port port = {.host_port = 8080, .to = ip_of("172.30.0.2"), .to_port = 80};
	struct net_rules all = {
		.bridges = &a, .bridge_count = 1, .ports = &port, .port_count = 1, .guard = true};
	auto_free char *before = NULL, *after = NULL;
	struct err e = ERR_INIT;

	bridge_make(&p, &a);
	assert_ok(net_ports_add(&p.h, a.name, &port, 1, &e), &e);
	assert_int_equal(net_rules_restore(&p.h, &all, true, &e), 0);
	before = world_out(p.host, "nft list ruleset | sort");
	world_run(p.host, "nft flush ruleset");
	assert_int_equal(net_rules_restore(&p.h, &all, true, &e), 1);
	after = world_out(p.host, "nft list ruleset | sort");
	assert_string_equal(before, after);
	/* Later operations work on the restored table. */
	assert_ok(net_ports_remove(&p.h, &port, 1, &e), &e);
	assert_ok(net_bridge_remove(&p.h, &a, &e), &e);
	place_done(&p);
}

static void a_change_after_a_flush_does_not_hide_it(void **state)
{
	struct place p = place_new();
	struct net_bridge a = bridge_a();
	struct net_rules all = {.bridges = &a, .bridge_count = 1};
	struct err e = ERR_INIT;

	bridge_make(&p, &a);
	world_run(p.host, "nft flush ruleset");
	assert_ok(net_members_set(&p.h, &all.members, &e), &e);
	assert_int_equal(net_rules_restore(&p.h, &all, true, &e), 1);
	world_shows(p.host, "172.30.0.0", "nft list set inet shoal_test1 masq4");
	assert_int_equal(net_rules_restore(&p.h, &all, true, &e), 0);
	place_done(&p);
}

/* The rules are flushed while no daemon runs, so the next one finds forwarding already on. */
static void the_guard_comes_back_with_the_next_daemon(void **state)
{
	struct place p = place_new(), router = place_new();
	struct net_bridge a = bridge_a();
	struct net_known known = {.bridges = &a, .bridge_count = 1}, none = {0};
	struct err e = ERR_INIT;

	bridge_make(&p, &a);
	world_run(p.host, "nft flush ruleset");
	assert_ok(net_sweep(&p.h, &known, NULL, &e), &e);
	world_shows(p.host, "chain guard", "nft list ruleset");
	/*
	 * The record for one namespace does not apply to another, where forwarding was already on.
	 */
	world_run(router.host, "echo 1 >/proc/sys/net/ipv4/ip_forward");
	bridge_make(&router, &a);
	assert_ok(net_sweep(&router.h, &known, NULL, &e), &e);
	world_hides(router.host, "chain guard", "nft list ruleset");
	/* The record is cleared with the last bridge. */
	assert_ok(net_sweep(&p.h, &none, NULL, &e), &e);
	assert_ok(net_sweep(&p.h, &known, NULL, &e), &e);
	world_hides(p.host, "chain guard", "nft list ruleset");
	place_done(&router);
	place_done(&p);
}

#define FORWARD(policy)      \
	"add table inet f\n" \
	"add chain inet f fw { type filter hook forward priority 0; policy " policy "; }\n"
#define RULE(text) "add rule inet f fw " text "\n"

static const struct {
	const char *script;
	bool blocks;
} firewalls[] = {
	{FORWARD("accept"), false},
	{FORWARD("drop"), true},
	{FORWARD("drop") RULE("iifgroup " OURS " accept") RULE("oifgroup " OURS " accept"), false},
	{FORWARD("drop") RULE("ct state established,related accept") RULE("iifname shoal0 accept")
		 RULE("ct status dnat accept"),
	 false},
	{FORWARD("drop") RULE("ct state vmap { established : accept, invalid : drop }"), true},
	{FORWARD("drop") RULE("iifname { \"shoal*\", \"br-*\" } accept")
		 RULE("oifname shoal0 accept"),
	 false},
	{FORWARD("drop") RULE("iifname lo accept") RULE("ip6 daddr ::/0 accept"), true},
	{FORWARD("drop") RULE("ip saddr 172.30.0.0/16 accept")
		 RULE("ip daddr 172.30.0.0/16 accept"),
	 false},
	{FORWARD("drop") RULE("ip saddr 10.0.0.0/8 accept"), true},
	{FORWARD("accept") RULE("iifname shoal0 counter reject"), true},
	{FORWARD("accept") RULE("tcp dport 22 drop"), false},
	{FORWARD("accept") RULE("iifname != lo log drop"), true},
	{FORWARD("accept") "add chain inet f zone\nadd chain inet f none\n" RULE("jump none")
		 RULE("goto zone") "add rule inet f zone reject\n",
	 true},
	{FORWARD("drop") "add chain inet f zone\n" RULE("iifgroup vmap { " OURS " : jump zone }")
		 RULE("ct state established accept") "add rule inet f zone accept\n" RULE(
			 "ct status dnat accept"),
	 false},
	{FORWARD("drop") "add set inet f lan { type ifname; elements = { shoal0 }; }\n" RULE(
		 "iifname @lan accept") RULE("oifname @lan accept"),
	 false},
	/* The packet may leave a chain before its drop. */
	{FORWARD("accept") "add chain inet f zone\n" RULE(
		 "jump zone") "add rule inet f zone tcp dport 1-65535 return\nadd rule inet f zone "
			      "ct state new drop\n",
	 false},
	{FORWARD("accept") "add chain inet f zone\n" RULE("meta l4proto tcp goto zone")
		 RULE("drop"),
	 false},
	/* No sample address stands for the other host. */
	{FORWARD("accept") RULE("ip daddr 203.0.113.0/24 drop"), false},
	{FORWARD("drop") "add table inet f { flags dormant; }\n", false},
	{"add table inet f\nadd chain inet f fw { type filter hook prerouting priority 0; }\n" RULE(
		 "iifname shoal0 drop"),
	 true},
	{"add table inet f\nadd chain inet f fw { type filter hook postrouting priority 0; "
	 "}\n" RULE("ip saddr 172.30.0.0/16 drop"),
	 true},
	{"add table ip6 f\nadd chain ip6 f fw { type filter hook forward priority 0; policy drop; "
	 "}\n",
	 false},
};

static size_t found(struct place *p, const struct net_bridge *b, bool overlays, struct strs *ret)
{
	struct err e = ERR_INIT;

	assert_ok(net_firewall_diagnose(&p->h, b, 1,
					(struct net_tunnels){.family = overlays ? AF_INET : 0}, ret,
					&e),
		  &e);
	return ret->n;
}

static void who_blocks_is_named_as_the_traffic_shows(void **state)
{
	struct place p = place_new();
	struct net_bridge a = bridge_a();
	int c;

	bridge_make(&p, &a);
	c = container(&p, &a, '1', "172.30.0.2/16");
	for (size_t i = 0; i < ARRAY_LEN(firewalls); i++) {
		struct strs says = {0};

		world_run(p.host, "nft -f - <<'END'\n%sEND\n", firewalls[i].script);
		if ((found(&p, &a, true, &says) == 1) != firewalls[i].blocks)
			fail_msg("%zu sentences about\n%s", says.n, firewalls[i].script);
		if (firewalls[i].blocks) {
			assert_non_null(strstr(says.v[0], "chain fw in the host's nftables table "
							  "inet f"));
			assert_blocked(world_tcp(c, p.outside, "192.0.2.2", NULL));
		} else {
			assert_true(world_tcp(c, p.outside, "192.0.2.2", NULL));
		}
		strs_done(&says);
		world_run(p.host, "nft delete table inet f 2>/dev/null || nft delete table ip6 f");
	}
	close(c);
	place_done(&p);
}

/* nft 1.0.6 reads freed memory when it lists a table with exactly one flag as JSON. */
static void a_dormant_table_blocks_nothing_and_hides_no_other(void **state)
{
	const char *chain = "chain fw { type filter hook forward priority 0; policy drop; };";
	struct place p = place_new();
	struct net_bridge a = bridge_a();
	struct strs says = {0};

	bridge_make(&p, &a);
	world_run(p.host, "nft 'table inet off { flags dormant; %s }'", chain);
	assert_int_equal(found(&p, &a, true, &says), 0);
	world_run(p.host, "nft 'table inet on { %s }'", chain);
	assert_int_equal(found(&p, &a, true, &says), 1);
	assert_non_null(strstr(says.v[0], "table inet on "));
	strs_done(&says);
	place_done(&p);
}

/* The table exists while its owner runs, and has exactly one flag too. */
static void a_table_with_an_owner_or_an_odd_name_is_examined(void **state)
{
	struct place p = place_new();
	struct net_bridge a = bridge_a();
	struct strs says = {0};
	auto_close int home = world_self();
	FILE *owner;

	bridge_make(&p, &a);
	world_run(p.host, "nft -j '{\"nftables\": [{\"table\": {\"family\": \"ip\", "
			  "\"name\": \"a; b\"}}]}'");
	world_visit(p.host);
	owner = popen("nft -i >/dev/null", "w");
	world_visit(home);
	fputs("table inet owned { flags owner; chain no { drop; }; "
	      "chain fw { type filter hook forward priority 0; jump no; }; }\n",
	      owner);
	fflush(owner);
	world_run(p.host, "timeout 60 sh -c 'until nft list tables | grep -q owned; do :; done'");
	assert_int_equal(found(&p, &a, true, &says), 1);
	assert_non_null(strstr(says.v[0], "table inet owned "));
	pclose(owner);
	strs_done(&says);
	place_done(&p);
}

static void iptables_blocks_only_until_it_is_passed(void **state)
{
	struct place p = place_new();
	struct net_bridge a = bridge_a();
	struct err e = ERR_INIT;
	struct strs says = {0};

	world_run(p.host, "iptables -P FORWARD DROP");
	assert_int_equal(found(&p, &a, false, &says), 1);
	strs_done(&says);
	assert_ok(net_foreign_iptables(&p.h, &e), &e);
	assert_int_equal(found(&p, &a, false, &says), 0);
	/* After nft saves and reloads the ruleset, iptables no longer recognises its own rules. */
	world_run(p.host, "(echo flush ruleset; nft list ruleset) >%s/rules && nft -f %s/rules",
		  world_dir, world_dir);
	assert_ok(net_foreign_iptables(&p.h, &e), &e);
	world_run(p.host, "test $(nft list ruleset | grep -c '[io]ifgroup') = 4");
	place_done(&p);
}

/* Sets up firewalld's ruleset, and a fake firewall-cmd that adds a device to a zone. */
static void firewalld_begin(struct place *p)
{
	world_run(p->host,
		  "cd %s && mkdir up work && cat >up/firewall-cmd <<'END' && chmod +x "
		  "up/firewall-cmd\n"
		  "#!/bin/sh\n"
		  "exec nft insert rule inet firewalld filter_FORWARD_ZONES "
		  "iifname ${2#--add-interface=} goto filter_FWD_${1#--zone=}\n"
		  "END\n",
		  world_dir);
	world_run(p->host,
		  "mount -t overlay overlay -o lowerdir=/usr/bin,upperdir=%s/up,workdir=%s/work "
		  "/usr/bin",
		  world_dir, world_dir);
	world_run(p->host, "nft -f - <<'END'\n"
			   "table inet firewalld {\n"
			   "chain filter_FWD_trusted { accept; }\n"
			   "chain filter_FWD_public { reject with icmpx admin-prohibited; }\n"
			   "chain filter_FORWARD_ZONES { goto filter_FWD_public; }\n"
			   "chain filter_FORWARD { type filter hook forward priority 10;\n"
			   "ct state { established, related } accept\n"
			   "ct status dnat accept\n"
			   "jump filter_FORWARD_ZONES; }\n"
			   "}\nEND\n");
}

static void firewalld_lets_containers_pass(void **state)
{
	struct place p = place_new();
	struct net_bridge a = bridge_a(), b = bridge_b();
	const char *devices[] = {a.name, b.name};
	struct strs says = {0};
	struct err e = ERR_INIT;
	int c;

	firewalld_begin(&p);
	bridge_make(&p, &a);
	c = container(&p, &a, '1', "172.30.0.2/16");
	assert_int_equal(found(&p, &a, false, &says), 1);
	assert_non_null(strstr(says.v[0], "--zone=trusted --add-interface=shoal0"));
	strs_done(&says);
	assert_blocked(world_tcp(c, p.outside, "192.0.2.2", NULL));
	/* The operator has put the second bridge into another zone. */
	world_run(p.host,
		  "nft insert rule inet firewalld filter_FORWARD_ZONES iifname %s goto "
		  "filter_FWD_public",
		  b.name);
	for (int i = 0; i < 2; i++)
		assert_ok(net_foreign_firewalld(&p.h, devices, 2, &e), &e);
	assert_true(world_tcp(c, p.outside, "192.0.2.2", NULL));
	assert_int_equal(found(&p, &a, false, &says), 0);
	world_run(p.host, "test $(nft list table inet firewalld | grep -c 'iifname.*goto') = 2");
	world_run(p.host, "umount -l /usr/bin && rm -r %s/up %s/work", world_dir, world_dir);
	close(c);
	place_done(&p);
}

static void a_firewall_before_the_tunnels_is_named(void **state)
{
	const struct net_tunnels encrypted = {.family = AF_INET, .wireguard = true, .esp = true};
	struct place p = place_new();
	struct net_bridge a = bridge_a();
	struct strs says = {0};

	world_run(p.host,
		  "nft -f - <<'END'\nadd table inet f\nadd chain inet f in { type filter hook "
		  "input priority 0; policy drop; }\nadd rule inet f in iifname lo accept\nadd "
		  "rule inet f in tcp dport 22 accept\nEND\n");
	assert_int_equal(found(&p, &a, false, &says), 0);
	assert_int_equal(found(&p, &a, true, &says), 1);
	assert_non_null(strstr(says.v[0], "`nft insert rule inet f in udp dport 4789 accept`"));
	strs_done(&says);
	world_run(p.host, "nft insert rule inet f in udp dport 4789 accept");
	assert_int_equal(found(&p, &a, true, &says), 0);
	assert_int_equal(net_firewall_diagnose(&p.h, &a, 1, encrypted, &says, NULL), 0);
	assert_int_equal(says.n, 2);
	assert_non_null(strstr(says.v[0], "in udp dport 4790 accept`"));
	assert_non_null(strstr(says.v[1], "in meta l4proto esp accept`"));
	strs_done(&says);
	world_run(p.host, "nft insert rule inet f in meta l4proto esp accept");
	world_run(p.host, "nft insert rule inet f in udp dport 4790 accept");
	assert_int_equal(net_firewall_diagnose(&p.h, &a, 1, encrypted, &says, NULL), 0);
	assert_int_equal(says.n, 0);
	place_done(&p);
}

static void tunnels_are_judged_on_their_interface_and_in_every_hook(void **state)
{
	static const struct {
		const char *hook, *rules;
		size_t warnings;
	} cases[] = {
		{"input", "iifname private accept; drop", 0},
		{"input", "iifname != private accept; drop", 1},
		{"input", "udp dport 4000-5000 drop", 1},
		{"input", "udp dport 5000-6000 accept; drop", 1},
		{"input", "ip saddr 10.9.0.0/24 accept; drop", 0},
		{"input", "ct state untracked accept; drop", 0},
		{"prerouting", "udp dport 4789 drop", 1},
		{"output", "udp dport 4789 drop", 1},
		{"postrouting", "oifname private drop", 1},
	};
	struct net_tunnels tunnels = {.family = AF_INET};
	struct place p = place_new();

	assert_int_equal(net_ip_parse("10.9.0.1", &tunnels.local), 0);
	world_run(p.host, "ip link add private type veth peer name other && ip address add "
			  "10.9.0.1/24 dev private");
	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		struct strs says = {0};

		world_run(p.host,
			  "nft 'flush ruleset; table inet f { chain c { type filter hook %s "
			  "priority 0; %s; }; }'",
			  cases[i].hook, cases[i].rules);
		assert_int_equal(net_firewall_diagnose(&p.h, NULL, 0, tunnels, &says, NULL), 0);
		if (says.n != cases[i].warnings)
			fail_msg("%zu warnings about %s: %s", says.n, cases[i].hook,
				 cases[i].rules);
		strs_done(&says);
	}
	place_done(&p);
}

/* The kernel rejects jump loops, but the evaluator must terminate on any input. */
static void judging_ends(void **state)
{
	static const char text[] =
		"[{\"rule\":{\"family\":\"ip\",\"table\":\"t\",\"chain\":\"c\",\"expr\":["
		"{\"jump\":{\"target\":\"c\"}}]}},{\"rule\":{\"family\":\"ip\",\"table\":\"t\","
		"\"chain\":\"c\",\"expr\":[{\"jump\":{\"target\":\"c\"}}]}}]";
	json_t *rules = json_loads(text, 0, NULL),
	       *chain = json_pack("{s:s,s:s,s:s,s:s}", "family", "ip", "table", "t", "name", "c",
				  "policy", "drop");
	struct verdict_packet packet = {.in = "a", .out = "b", .protocol = ""};

	assert_int_equal(verdict_of(rules, chain, &packet), VERDICT_UNKNOWN);
	json_decref(rules);
	rules = json_array();
	assert_int_equal(verdict_of(rules, chain, &packet), VERDICT_DROPS);
	for (unsigned i = 0; i <= LIMIT_VERDICT_STEPS; i++)
		assert_int_equal(json_array_append(rules, json_null()), 0);
	assert_int_equal(verdict_of(rules, chain, &packet), VERDICT_UNKNOWN);
	json_decref(rules);
	json_decref(chain);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(judging_ends),
		TEST(others_are_told_from_ourselves),
		TEST(the_table_comes_back_whole),
		TEST(a_change_after_a_flush_does_not_hide_it),
		TEST(the_guard_comes_back_with_the_next_daemon),
		TEST(a_dormant_table_blocks_nothing_and_hides_no_other),
		TEST(who_blocks_is_named_as_the_traffic_shows),
		TEST(a_table_with_an_owner_or_an_odd_name_is_examined),
		TEST(iptables_blocks_only_until_it_is_passed),
		TEST(firewalld_lets_containers_pass),
		TEST(a_firewall_before_the_tunnels_is_named),
		TEST(tunnels_are_judged_on_their_interface_and_in_every_hook),
	};
	int rc;

	if (!world_begin())
		return SKIP_TESTS(tests, NEEDS_PRIVILEGES);
	rc = RUN_TESTS(tests);
	world_end();
	return rc;
}
