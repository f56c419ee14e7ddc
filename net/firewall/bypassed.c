/*
 * Looks for the chains of ufw and for rules in DOCKER-USER. See bypassed.h.
 */
#include "net/firewall/bypassed.h"

#include <fcntl.h>
#include <net/if.h>
#include <netinet/in.h>
#include <string.h>

#include <linux/netfilter_ipv4/ip_tables.h>
#include <linux/netfilter_ipv6/ip6_tables.h>

#include "base/file.h"
#include "base/limits/network/network.h"
#include "base/mem.h"
#include "net/firewall/verdict.h"
#include "net/kernel/netns.h"

#define TABLE "filter"
#define DOCKER_USER "DOCKER-USER"

/* `ufw disable` leaves its other chains in place, so `ufw status` tests for this one too. */
static bool is_ufw_chain(const char *name)
{
	return strcmp(name, "ufw-user-input") == 0 || strcmp(name, "ufw6-user-input") == 0;
}

static bool is_in_filter(const json_t *o)
{
	return strcmp(verdict_text(o, "table"), TABLE) == 0;
}

static bool rule_only_returns(const json_t *rule)
{
	const json_t *statement;
	size_t i;

	json_array_foreach (json_object_get(rule, "expr"), i, statement)
		if (!json_object_get(statement, "counter") && !json_object_get(statement, "return"))
			return false;
	return true;
}

unsigned net_bypassed_nftables(const json_t *rules)
{
	unsigned flags = 0;
	const json_t *item;
	size_t i;

	json_array_foreach (rules, i, item) {
		const json_t *chain = json_object_get(item, "chain");
		const json_t *rule = json_object_get(item, "rule");

		if (is_in_filter(chain) && is_ufw_chain(verdict_text(chain, "name")))
			flags |= NET_BYPASSED_UFW;
		if (is_in_filter(rule) && strcmp(verdict_text(rule, "chain"), DOCKER_USER) == 0 &&
		    !rule_only_returns(rule))
			flags |= NET_BYPASSED_DOCKER_USER;
	}
	return flags;
}

/* ---- iptables-legacy ---- */

/* An entry consists of a header, which begins with a selector, then its matches and its target. */
struct entry_layout {
	size_t header, selector;
	size_t offsets; /* of the header's members target_offset and next_offset */
};

static const struct entry_layout layouts[2] = {
	{sizeof(struct ipt_entry), sizeof(struct ipt_ip),
	 offsetof(struct ipt_entry, target_offset)},
	{sizeof(struct ip6t_entry), sizeof(struct ip6t_ip6),
	 offsetof(struct ip6t_entry, target_offset)},
};

union entry_target {
	struct xt_standard_target standard;
	struct xt_error_target error; /* begins a user's chain, and has its name */
};

static bool entry_only_returns(const struct entry_layout *l, const char *entry, size_t target_at,
			       const union entry_target *t)
{
	static const char any[sizeof(struct ip6t_ip6)];

	return target_at == l->header && memcmp(entry, any, l->selector) == 0 &&
	       !t->standard.target.u.user.name[0] && t->standard.verdict == XT_RETURN;
}

unsigned net_bypassed_entries(uint8_t family, const void *entries, size_t size)
{
	const struct entry_layout *l = &layouts[family == AF_INET6];
	bool in_docker_user = false;
	unsigned flags = 0;
	struct {
		uint16_t target, next;
	} at;

	for (const char *entry = entries; size >= l->header; entry += at.next, size -= at.next) {
		union entry_target t;

		memcpy(&at, entry + l->offsets, sizeof at);
		if (at.target < l->header || at.next < at.target || at.next > size)
			break;
		memset(&t, 0, sizeof t);
		memcpy(&t, entry + at.target, MIN_OF(sizeof t, (size_t)(at.next - at.target)));
		if (strcmp(t.error.target.u.user.name, XT_ERROR_TARGET) == 0) {
			in_docker_user = strcmp(t.error.errorname, DOCKER_USER) == 0;
			flags |= is_ufw_chain(t.error.errorname) ? NET_BYPASSED_UFW : 0;
		} else if (in_docker_user && !entry_only_returns(l, entry, at.target, &t)) {
			flags |= NET_BYPASSED_DOCKER_USER;
		}
	}
	return flags;
}

/* A query for a table that does not exist would load the modules and create it. */
static bool legacy_has_table(uint8_t family)
{
	const char *path = family == AF_INET6 ? "/proc/thread-self/net/ip6_tables_names"
					      : "/proc/thread-self/net/ip_tables_names";
	auto_buf names = BUF_INIT(LIMIT_NFT_SCRIPT);

	return file_read_at(AT_FDCWD, path, &names) == 0 && strstr(buf_text(&names), TABLE "\n");
}

/* Returns the flags, or -errno. Both families have the same requests, at different levels. */
static int legacy_read(uint8_t family)
{
	const int level = family == AF_INET6 ? IPPROTO_IPV6 : IPPROTO_IP;
	auto_close int fd = socket(family, SOCK_RAW | SOCK_CLOEXEC, IPPROTO_RAW);
	auto_free struct ipt_get_entries *table = NULL;
	struct ipt_getinfo info = {.name = TABLE};
	socklen_t size = sizeof info;

	if (fd < 0 || getsockopt(fd, level, IPT_SO_GET_INFO, &info, &size) < 0)
		return -errno;
	if (info.size > LIMIT_NFT_SCRIPT)
		return -EFBIG;
	size = (socklen_t)sizeof *table + info.size;
	table = xcalloc(1, size);
	memcpy(table->name, TABLE, sizeof TABLE);
	table->size = info.size;
	if (getsockopt(fd, level, IPT_SO_GET_ENTRIES, table, &size) < 0)
		return -errno;
	return (int)net_bypassed_entries(family, table->entrytable, info.size);
}

unsigned net_bypassed_legacy(int netns_fd)
{
	static const uint8_t families[] = {AF_INET, AF_INET6};
	auto_visit visit = NETNS_VISIT_INIT;
	unsigned flags = 0;

	if (netns_enter(&visit, netns_fd, NULL) < 0)
		return 0;
	for (size_t i = 0; i < ARRAY_LEN(families); i++) {
		int rc;

		if (!legacy_has_table(families[i]))
			continue;
		rc = legacy_read(families[i]);
		if (rc == -EAGAIN) /* the table was replaced between the two requests */
			rc = legacy_read(families[i]);
		flags |= NET_LEGACY_IN_USE | (unsigned)MAX_OF(rc, 0);
	}
	return flags;
}

const char *net_bypassed_name(unsigned flags)
{
	if (!(flags & NET_BYPASSED_DOCKER_USER))
		return flags & NET_BYPASSED_UFW ? "ufw" : NULL;
	return flags & NET_BYPASSED_UFW ? "ufw and the chain " DOCKER_USER
					: "the chain " DOCKER_USER;
}
