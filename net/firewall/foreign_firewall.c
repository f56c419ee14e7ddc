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
#include "net/firewall/nft.h"
#include "net/kernel/link.h"
#include "net/kernel/netns.h"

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
static bool is_accepted(const char *chain, const char *match)
{
	char rule[2][48];

	(void)snprintf(rule[0], sizeof rule[0], "%s 0x%x ", match, LINK_GROUP);
	(void)snprintf(rule[1], sizeof rule[1], "%s %u ", match, LINK_GROUP);
	return strstr(chain, rule[0]) || strstr(chain, rule[1]);
}

static int accept_in(const char *program, const char *side, struct err *e)
{
	char group[16];
	/* -w waits for the lock, which another process may hold. */
	char *argv[] = {(char *)program,    (char *)"-w",      (char *)"5",
			(char *)"-C",       (char *)"FORWARD", (char *)"-m",
			(char *)"devgroup", (char *)side,      group,
			(char *)"-j",       (char *)"ACCEPT",  NULL};
	int rc;

	(void)snprintf(group, sizeof group, "0x%x", LINK_GROUP);
	rc = run(argv);
	if (rc == 0 || rc == -ENOENT)
		return 0;
	argv[3] = (char *)"-I";
	rc = rc < 0 ? rc : run(argv);
	if (rc == 0)
		return 0;
	return err_set(e, rc < 0 ? rc : -EIO,
		       "cannot allow container traffic through the host's firewall: %s -I FORWARD "
		       "failed (%d)",
		       program, rc);
}

int net_foreign_iptables(const struct net_host *h, struct err *e)
{
	static const char *const sides[] = {"--src-group", "--dst-group"};
	auto_visit visit = NETNS_VISIT_INIT;
	int rc = netns_enter(&visit, h->netns_fd, e);

	for (size_t i = 0; rc == 0 && i < 2; i++) {
		auto_free char *request =
			xasprintf("list chain %s filter FORWARD\n", i ? "ip6" : "ip");
		auto_buf chain = BUF_INIT(LIMIT_NFT_SCRIPT);

		if (nft_request(request, NFT_TERSE, &chain, NULL) < 0)
			buf_reset(&chain);
		for (size_t side = 0; rc == 0 && side < ARRAY_LEN(sides); side++)
			if (!is_accepted(buf_text(&chain), side ? "oifgroup" : "iifgroup"))
				rc = accept_in(programs[i], sides[side], e);
	}
	return rc;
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
