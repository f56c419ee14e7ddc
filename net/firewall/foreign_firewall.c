/*
 * Integration with iptables and firewalld.
 *
 * The iptables rules match the bridges' device group, so two rules cover all bridges of all
 * daemons. Shoal's own table still drops whatever a network forbids.
 */
#include "net/firewall/foreign_firewall.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/netfilter.h>
#include <linux/netfilter/nf_tables.h>
#include <linux/netfilter/nfnetlink.h>
#include <stdio.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/file.h"
#include "base/limits/network/network.h"
#include "base/mem.h"
#include "base/spawn.h"
#include "base/str.h"
#include "net/firewall/nft.h"
#include "net/kernel/link.h"
#include "net/kernel/netns.h"

#define OWN_CHAIN "SHOAL-FORWARD"
#define FIREWALL_CMD "/usr/bin/firewall-cmd"
#define FIREWALLD_TIMEOUT_S "20" /* timeout of firewall-cmd, in seconds */
#define ZONE_CONFLICT 18 /* firewall-cmd's exit status if the device is already in another zone */

static const char *const programs[] = {"/usr/sbin/iptables", "/usr/sbin/ip6tables"};

/*
 * Runs a program and returns its exit status, or -errno (-ENOENT if it is not installed). `output`
 * may be NULL.
 */
static int run_into(char *const *argv, struct buf *output)
{
	const struct spawn s = {
		.argv = (const char *const *)argv,
		.envp = (const char *[]){"PATH=/usr/sbin:/usr/bin:/sbin:/bin", NULL},
		.stdio = {SPAWN_NULL, SPAWN_NULL, SPAWN_NULL}};
	int status = spawn_run(&s, SPAWN_NO_TIMEOUT, output, NULL);

	if (status < 0)
		return status;
	return WIFEXITED(status) ? WEXITSTATUS(status) : -EIO;
}

static int run(char *const *argv)
{
	return run_into(argv, NULL);
}

int net_foreign_rules(uint8_t family, struct buf *ret)
{
	char *argv[] = {(char *)programs[family == AF_INET6], (char *)"-w", (char *)"5",
			(char *)"-S", NULL};
	int rc = run_into(argv, ret);

	return rc > 0 ? -EIO : rc;
}

/*
 * Looks for the rule through nftables. After a ruleset is saved and reloaded with nft, iptables no
 * longer recognises its own rules, and each -I would add a duplicate.
 */
static bool has_rule(const char *chain, const char *match, const char *target)
{
	char rule[2][48];

	(void)snprintf(rule[0], sizeof rule[0], "%s 0x%x ", match, LINK_GROUP);
	(void)snprintf(rule[1], sizeof rule[1], "%s %u ", match, LINK_GROUP);
	for (size_t i = 0; i < ARRAY_LEN(rule); i++)
		for (const char *at = chain; (at = strstr(at, rule[i])); at++)
			if (memmem(at, strcspn(at, "\n"), target, strlen(target)))
				return true;
	return false;
}

/* Runs iptables with these arguments. -w waits for the lock, which another process may hold. */
#define IPTABLES(program, ...) \
	run((char *const *)(const char *[]){program, "-w", "5", __VA_ARGS__, NULL})

static int iptables_failed(const char *program, const char *chain, int rc, struct err *e)
{
	if (rc == 0 || rc == -ENOENT)
		return 0;
	return err_set(
		e, rc < 0 ? rc : -EIO,
		"cannot allow container traffic through the host's firewall: %s cannot add a "
		"rule to %s (%d)",
		program, chain, rc);
}

/* Inserts a rule for one direction of the bridges' traffic at the top of FORWARD. */
static int forward_insert(const char *program, const char *side, const char *target, struct err *e)
{
	auto_free char *group = xasprintf("0x%x", LINK_GROUP);
	int rc = IPTABLES(program, "-C", "FORWARD", "-m", "devgroup", side, group, "-j", target);

	if (rc > 0)
		rc = IPTABLES(program, "-I", "FORWARD", "-m", "devgroup", side, group, "-j",
			      target);
	return iptables_failed(program, "FORWARD", rc, e);
}

/* Creates the chain that accepts what DOCKER-USER has not dropped. */
static int own_chain_fill(const char *program, struct err *e)
{
	int rc = 0;

	(void)IPTABLES(program, "-N", OWN_CHAIN);
	if (IPTABLES(program, "-C", OWN_CHAIN, "-j", DOCKER_USER) > 0)
		rc = IPTABLES(program, "-I", OWN_CHAIN, "-j", DOCKER_USER);
	if (rc == 0 && IPTABLES(program, "-C", OWN_CHAIN, "-j", "ACCEPT") > 0)
		rc = IPTABLES(program, "-A", OWN_CHAIN, "-j", "ACCEPT");
	return iptables_failed(program, OWN_CHAIN, rc, e);
}

/* Without a firewall DOCKER-USER is empty, so packets are spared the two jumps. */
static int family_accept(const struct net_host *h, bool six, struct err *e)
{
	static const char *const sides[][2] = {{"--src-group", "iifgroup"},
					       {"--dst-group", "oifgroup"}};
	auto_free char *request = xasprintf("list chain %s filter FORWARD\n", six ? "ip6" : "ip");
	const char *target = h->firewalled ? OWN_CHAIN : "ACCEPT";
	auto_buf chain = BUF_INIT(LIMIT_NFT_SCRIPT);
	bool prepared = false;
	int rc = 0;

	if (nft_request(request, NFT_TERSE, &chain, NULL) < 0)
		buf_reset(&chain);
	for (size_t i = 0; rc == 0 && i < ARRAY_LEN(sides); i++) {
		if (has_rule(buf_text(&chain), sides[i][1], h->firewalled ? OWN_CHAIN : ""))
			continue;
		if (!prepared)
			(void)IPTABLES(programs[six], "-N", DOCKER_USER);
		if (!prepared && h->firewalled)
			rc = own_chain_fill(programs[six], e);
		prepared = true;
		if (rc == 0)
			rc = forward_insert(programs[six], sides[i][0], target, e);
	}
	return rc;
}

int net_foreign_iptables(const struct net_host *h, struct err *e)
{
	auto_visit visit = NETNS_VISIT_INIT;
	int rc = netns_enter(&visit, h->netns_fd, e);

	if (rc == 0)
		rc = family_accept(h, false, e);
	return rc < 0 ? rc : family_accept(h, true, e);
}

/* A query for a table that does not exist would load the modules and create it. */
bool net_foreign_legacy_in_use(void)
{
	static const char *const paths[] = {"/proc/thread-self/net/ip_tables_names",
					    "/proc/thread-self/net/ip6_tables_names"};

	for (size_t i = 0; i < ARRAY_LEN(paths); i++) {
		auto_buf names = BUF_INIT(LIMIT_NFT_SCRIPT);

		if (file_read_at(AT_FDCWD, paths[i], &names) == 0 &&
		    strstr(buf_text(&names), "filter\n"))
			return true;
	}
	return false;
}

bool net_foreign_has_user_rules(void)
{
	static const char rule[] = "\n-A " DOCKER_USER " ";
	auto_buf text = BUF_INIT(LIMIT_NFT_SCRIPT);

	(void)net_foreign_rules(AF_INET, &text);
	(void)net_foreign_rules(AF_INET6, &text);
	for (const char *at = buf_text(&text); (at = strstr(at, rule)); at++)
		if (!str_has_prefix(at + strlen(rule), "-j RETURN\n"))
			return true;
	return false;
}

/* ---- firewalld ---- */

static int take_any(void *arg, const struct nlmsghdr *m)
{
	*(bool *)arg = m != NULL;
	return 0;
}

static bool has_firewalld(void)
{
	struct nfgenmsg g = {.nfgen_family = NFPROTO_INET, .version = NFNETLINK_V0};
	auto_close int fd = -1;
	bool found = false;
	auto_batch b = NL_BATCH_INIT;

	if (nl_open(-1, NETLINK_NETFILTER, &fd, NULL) < 0)
		return false;
	nl_begin(&b, "look up firewalld's nftables table", ENOENT,
		 NFNL_SUBSYS_NFTABLES << 8 | NFT_MSG_GETTABLE, 0, &g, sizeof g);
	nl_attr_str(&b, NFTA_TABLE_NAME, "firewalld");
	nl_end(&b);
	return nl_get(fd, &b, take_any, &found, NULL) == 0 && found;
}

/* firewalld has a rule for each device in a zone, which jumps to that zone's chains. */
static bool is_in_zone(const char *rules, const char *device)
{
	auto_free char *text = xasprintf("iifname \"%s\" goto ", device);

	return strstr(rules, text);
}

static int trust(const char *device, struct err *e)
{
	auto_free char *option = xasprintf("--add-interface=%s", device);
	char *argv[] = {(char *)"/usr/bin/timeout",
			(char *)FIREWALLD_TIMEOUT_S,
			(char *)FIREWALL_CMD,
			(char *)"--zone=trusted",
			option,
			NULL};
	int rc = run(argv);

	if (rc == 0 || rc == ZONE_CONFLICT)
		return 0;
	return err_set(e, rc < 0 ? rc : -EIO,
		       "cannot allow container traffic through firewalld: firewall-cmd "
		       "--zone=trusted %s failed (%d)",
		       option, rc);
}

int net_foreign_firewalld(const struct net_host *h, const char *const *devices, size_t n,
			  struct err *e)
{
	auto_visit visit = NETNS_VISIT_INIT;
	auto_buf rules = BUF_INIT(LIMIT_NFT_SCRIPT);
	int rc = netns_enter(&visit, h->netns_fd, e);

	if (rc < 0 || access(FIREWALL_CMD, X_OK) < 0 || !has_firewalld())
		return rc;
	rc = nft_request("list table inet firewalld\n", NFT_TERSE, &rules, e);
	for (size_t i = 0; rc == 0 && i < n; i++)
		if (!is_in_zone(buf_text(&rules), devices[i]))
			rc = trust(devices[i], e);
	return rc;
}
