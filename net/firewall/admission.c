/*
 * Detects the host's firewall, and installs the path of a first packet. See admission.h.
 */
#include "net/firewall/admission.h"

#include <arpa/inet.h>
#include <linux/if_ether.h>
#include <linux/netfilter.h>
#include <linux/netfilter/nf_tables.h>
#include <linux/netfilter/nfnetlink.h>
#include <linux/pkt_cls.h>
#include <string.h>

#include "base/limits/network/network.h"
#include "base/mem.h"
#include "base/str.h"
#include "net/firewall/foreign_firewall.h"
#include "net/firewall/nft.h"
#include "net/kernel/bpf.h"
#include "net/kernel/link.h"
#include "net/kernel/netns.h"
#include "net/kernel/probe.h"

#define TABLE "shoal_%s_admission"
#define OWN_CHAINS 6 /* three in each address family */
#define ADMISSION_MARK 0x73680005u
#define ADMISSION_LABEL "115"
#define LOOPBACK_INDEX 1
#define FILTER_PRIORITY 0x7368 /* deploy/setup.sh removes the filter by it */

void admission_match(struct buf *ret)
{
	buf_addf(ret, "iifgroup != %u ct label ! " ADMISSION_LABEL " meta ipsec missing",
		 LINK_GROUP);
}

/* ---- Detection ---- */

struct chain_survey {
	const char *own_table;
	unsigned own; /* chains of that table that have rules */
	bool firewall;
};

static bool chain_filters_input(const struct nlattr *const *a)
{
	const struct nlattr *hook[NFTA_HOOK_HOOKNUM + 1];
	char type[sizeof "filter"];

	if (!a[NFTA_CHAIN_HOOK])
		return false;
	nl_nested(a[NFTA_CHAIN_HOOK], hook, NFTA_HOOK_HOOKNUM);
	nl_str(a[NFTA_CHAIN_TYPE], type, sizeof type);
	return ntohl(nl_u32(hook[NFTA_HOOK_HOOKNUM])) == NF_INET_LOCAL_IN &&
	       strcmp(type, "filter") == 0;
}

static int chain_note(void *arg, const struct nlmsghdr *m)
{
	const struct nlattr *a[NFTA_CHAIN_TYPE + 1];
	const struct nfgenmsg *head = nl_message(m, 0, sizeof *head, a, NFTA_CHAIN_TYPE);
	char table[NFT_TABLE_MAXNAMELEN], name[NFT_CHAIN_MAXNAMELEN];
	struct chain_survey *s = arg;
	bool used;

	if (!m)
		s->own = 0;
	if (!head || (head->nfgen_family != NFPROTO_INET && head->nfgen_family != NFPROTO_IPV4 &&
		      head->nfgen_family != NFPROTO_IPV6))
		return 0;
	nl_str(a[NFTA_CHAIN_TABLE], table, sizeof table);
	nl_str(a[NFTA_CHAIN_NAME], name, sizeof name);
	used = nl_u32(a[NFTA_CHAIN_USE]) != 0; /* it counts rules and jumps */
	if (str_has_prefix(table, "shoal_"))
		s->own += used && strcmp(table, s->own_table) == 0;
	else
		s->firewall |= chain_filters_input(a) || (used && strcmp(name, DOCKER_USER) == 0);
	return 0;
}

static struct chain_survey chains_survey(const struct net_host *h)
{
	auto_free char *table = xasprintf(TABLE, h->tag);
	struct chain_survey s = {.own_table = table};

	(void)nft_dump(NFT_MSG_GETCHAIN, "list the nftables chains", chain_note, &s, NULL);
	s.own_table = NULL;
	return s;
}

bool net_host_has_firewall(const struct net_host *h)
{
	auto_visit visit = NETNS_VISIT_INIT;
	struct chain_survey s;

	if (netns_enter(&visit, h->netns_fd, NULL) < 0)
		return false;
	s = chains_survey(h);
	return s.firewall || s.own || net_foreign_legacy_in_use();
}

bool net_admission_exists(const struct net_host *h)
{
	return chains_survey(h).own >= (net_has_ipv6() ? OWN_CHAINS : OWN_CHAINS / 2);
}

/* ---- Installation ---- */

/*
 * The copy would need the interface's own MAC address, which the program does not know. It gets a
 * multicast address instead, and the prerouting chain then marks it as sent to this host.
 */
static int filter_attach(bool renew, struct err *e)
{
	enum { RESULT, ARG1, ARG2, ARG3, ARG4, ARG5, DEVICE, STACK = BPF_REG_10 };
	static const struct bpf_insn code[] = {
		{BPF_LDX | BPF_MEM | BPF_W, RESULT, ARG1, offsetof(struct __sk_buff, mark), 0},
		{BPF_JMP32 | BPF_JNE, RESULT, 0, 13, ADMISSION_MARK},
		{BPF_LDX | BPF_MEM | BPF_W, DEVICE, ARG1,
		 offsetof(struct __sk_buff, ingress_ifindex), 0},
		{BPF_JMP32 | BPF_JEQ, DEVICE, 0, 11, LOOPBACK_INDEX},
		{BPF_ST | BPF_MEM | BPF_B, STACK, 0, -8, 0x03},
		{BPF_ALU | BPF_MOV, ARG2, 0, 0, 0},
		{BPF_ALU64 | BPF_MOV | BPF_X, ARG3, STACK, 0, 0},
		{BPF_ALU64 | BPF_ADD, ARG3, 0, 0, -8},
		{BPF_ALU | BPF_MOV, ARG4, 0, 0, 1},
		{BPF_ALU | BPF_MOV, ARG5, 0, 0, 0},
		{BPF_JMP | BPF_CALL, 0, 0, 0, BPF_FUNC_skb_store_bytes},
		{BPF_ALU | BPF_MOV | BPF_X, ARG1, DEVICE, 0, 0},
		{BPF_ALU | BPF_MOV, ARG2, 0, 0, BPF_F_INGRESS},
		{BPF_JMP | BPF_CALL, 0, 0, 0, BPF_FUNC_redirect},
		{BPF_JMP | BPF_EXIT, 0, 0, 0, 0},
		/* Both jumps lead here. */
		{BPF_ALU | BPF_MOV, RESULT, 0, 0, TC_ACT_UNSPEC},
		{BPF_JMP | BPF_EXIT, 0, 0, 0, 0},
	};
	static const struct bpf_filter filter = {.name = "shoal_admission",
						 .code = code,
						 .length = ARRAY_LEN(code),
						 .device = LOOPBACK_INDEX,
						 .egress = true,
						 .protocol = ETH_P_ALL,
						 .priority = FILTER_PRIORITY};
	auto_close int nl = -1;
	int rc = nl_open(-1, NETLINK_ROUTE, &nl, e);

	if (rc < 0 || (!renew && bpf_filter_exists(nl, &filter)))
		return rc;
	return bpf_filter_attach(nl, &filter, e);
}

/*
 * The label is set before the mangle chains, which may overwrite the mark. A copy that has not been
 * returned to its interface is dropped. `dup` sets IPv4's DF flag, which would keep a datagram that
 * arrived in fragments from being forwarded. It also counts a hop, which ends the loop of a copy
 * that has lost its mark. The input chain must precede the confirmation of connections, whose
 * priority for IPv6 is 2147483646.
 */
static void table_write(const char *tag, bool six, struct buf *ret)
{
	auto_free char *table = xasprintf("table %s " TABLE, six ? "ip6" : "ip", tag);

	buf_addf(ret,
		 "add %s\ndelete %s\n%s {\n"
		 "chain admit { iif lo drop\n"
		 "  %s\n"
		 "  meta pkttype set host meta mark set 0 ct label set " ADMISSION_LABEL "; }\n"
		 "chain prerouting { type filter hook prerouting priority -199;\n"
		 "  meta mark 0x%x goto admit; }\n"
		 "chain input { type filter hook input priority 2147483645;\n"
		 "  ct label " ADMISSION_LABEL_WAITING
		 " ct status ! confirmed meta pkttype host %s > 1 meta mark set 0x%x "
		 "dup to %s device lo drop; }\n}\n",
		 table, table, table, six ? "" : "ip protocol udp ip frag-off set 0",
		 ADMISSION_MARK, six ? "ip6 hoplimit" : "ip ttl", ADMISSION_MARK,
		 six ? "::1" : "127.0.0.1");
}

int net_admission_ensure(const struct net_host *h, bool renew, struct err *e)
{
	auto_buf script = BUF_INIT(LIMIT_NFT_SCRIPT);
	int rc = filter_attach(renew, e);

	if (rc == 0 && !net_admission_exists(h)) {
		table_write(h->tag, false, &script);
		if (net_has_ipv6())
			table_write(h->tag, true, &script);
		rc = nft_run(buf_text(&script), e);
	}
	return rc < 0 ? err_wrap(e, "published ports are closed to other hosts, because the kernel "
				    "needs the modules sch_ingress, cls_bpf, nft_dup_ipv4 and "
				    "nft_dup_ipv6 to apply the host's firewall to them")
		      : 0;
}

int net_admission_probe(const struct net_host *h, struct err *e)
{
	auto_visit visit = NETNS_VISIT_INIT;
	int rc = netns_enter_new(&visit, e);

	return rc < 0 ? rc : net_admission_ensure(h, true, e);
}
