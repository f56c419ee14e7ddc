/*
 * Writes and removes the table of network policies. See table.h.
 */
#include "net/policy/table.h"

#include <endian.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/netfilter.h>
#include <linux/netfilter/nf_tables.h>
#include <linux/netfilter/nfnetlink.h>
#include <string.h>

#include "net/firewall/nft.h"
#include "net/kernel/netns.h"

static int policy_table_note(void *arg, const struct nlmsghdr *m)
{
	const struct nlattr *a[NFTA_TABLE_MAX + 1];
	const struct nfgenmsg *head = nl_message(m, NFNL_SUBSYS_NFTABLES << 8 | NFT_MSG_NEWTABLE,
						 sizeof *head, a, NFTA_TABLE_MAX);
	char name[NFT_NAME_MAXLEN];

	if (!head)
		return 0;
	nl_str(a[NFTA_TABLE_NAME], name, sizeof name);
	if (strcmp(name, POLICY_TABLE) == 0)
		*(int *)arg = head->nfgen_family;
	return 0;
}

/* Returns the table's family in this thread's namespace, 0 if there is none, or -errno. */
static int policy_table_family(struct err *e)
{
	int family = 0;
	int rc = nft_dump(NFT_MSG_GETTABLE, "list the nftables tables", policy_table_note, &family,
			  e);

	return rc < 0 ? rc : family;
}

/* netns_enter() would take -1 for the host's namespace. */
static int policy_netns_enter(struct netns_visit *visit, int netns_fd, struct err *e)
{
	if (netns_fd < 0)
		return err_set(e, -EBADF, "cannot open the network namespace");
	return netns_enter(visit, netns_fd, e);
}

int net_policy_table_exists(int netns_fd, struct err *e)
{
	auto_visit visit = NETNS_VISIT_INIT;
	int rc = policy_netns_enter(&visit, netns_fd, e);

	if (rc == 0)
		rc = policy_table_family(e);
	return MIN_OF(rc, 1);
}

int net_policy_table_write(int netns_fd, const struct buf *script, struct err *e)
{
	auto_visit visit = NETNS_VISIT_INIT;
	int rc = policy_netns_enter(&visit, netns_fd, e);

	if (rc < 0)
		return rc;
	if (buf_status(script) < 0)
		return err_set(e, -EMSGSIZE, "too many addresses for one nftables transaction");
	if (script->len)
		return nft_run(buf_text(script), e);
	rc = policy_table_family(e);
	if (rc <= 0)
		return rc;
	return nft_run(rc == NFPROTO_BRIDGE ? "delete table bridge " POLICY_TABLE "\n"
					    : "delete table inet " POLICY_TABLE "\n",
		       e);
}

struct counter_query {
	const char *const *names;
	uint64_t *packets;
};

static int drop_counter_note(void *arg, const struct nlmsghdr *m)
{
	const struct nlattr *a[NFTA_OBJ_MAX + 1], *values[NFTA_COUNTER_MAX + 1];
	char name[NFT_NAME_MAXLEN];
	const struct counter_query *q = arg;
	uint64_t packets;

	if (!nl_message(m, NFNL_SUBSYS_NFTABLES << 8 | NFT_MSG_NEWOBJ, sizeof(struct nfgenmsg), a,
			NFTA_OBJ_MAX) ||
	    !a[NFTA_OBJ_DATA])
		return 0;
	nl_str(a[NFTA_OBJ_NAME], name, sizeof name);
	nl_nested(a[NFTA_OBJ_DATA], values, NFTA_COUNTER_MAX);
	if (!values[NFTA_COUNTER_PACKETS] || nl_len(values[NFTA_COUNTER_PACKETS]) != sizeof packets)
		return 0;
	memcpy(&packets, nl_data(values[NFTA_COUNTER_PACKETS]), sizeof packets);
	for (size_t i = 0; q->names[i]; i++)
		if (strcmp(name, q->names[i]) == 0)
			q->packets[i] = be64toh(packets);
	return 0;
}

int net_policy_counters_read(const char *netns_path, const char *const *names, uint64_t *ret)
{
	struct counter_query q = {.names = names};
	auto_close int netns = open(netns_path, O_RDONLY | O_CLOEXEC);
	auto_visit visit = NETNS_VISIT_INIT;
	int rc = policy_netns_enter(&visit, netns, NULL);

	q.packets = ret;
	return rc < 0 ? rc
		      : nft_dump(NFT_MSG_GETOBJ, "list the counters", drop_counter_note, &q, NULL);
}
