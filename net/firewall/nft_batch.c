/*
 * nftables transactions as netlink messages. See nft_batch.h.
 */
#include "net/firewall/nft_batch.h"

#include <arpa/inet.h>
#include <linux/netfilter/nf_tables_compat.h>
#include <linux/netfilter/nfnetlink.h>

static void attr_be32(struct nl_batch *b, uint16_t type, uint32_t value)
{
	nl_attr_u32(b, type, htonl(value));
}

static void attr_value(struct nl_batch *b, uint16_t type, const void *value, size_t n)
{
	nl_nest(b, type);
	nl_attr(b, NFTA_DATA_VALUE, value, n);
	nl_unnest(b);
}

/* The attribute that names the table has the same number in all messages. */
static void message_begin(struct nl_batch *b, const char *what, unsigned type, uint16_t flags,
			  const char *table)
{
	const struct nfgenmsg head = {.nfgen_family = AF_INET};

	nl_begin(b, what, 0, (uint16_t)(NFNL_SUBSYS_NFTABLES << 8 | type), flags, &head,
		 sizeof head);
	nl_attr_str(b, NFTA_TABLE_NAME, table);
}

static int object_query(int fd, struct nl_batch *b)
{
	int rc = nl_send(fd, b, NULL);

	return rc == 0 ? 1 : rc == -ENOENT ? 0 : rc;
}

int nft_table_exists(int fd, const char *table)
{
	auto_batch b = NL_BATCH_INIT;

	message_begin(&b, "find an nftables table", NFT_MSG_GETTABLE, 0, table);
	nl_end(&b);
	return object_query(fd, &b);
}

int nft_chain_exists(int fd, const char *table, const char *chain)
{
	auto_batch b = NL_BATCH_INIT;

	message_begin(&b, "find an nftables chain", NFT_MSG_GETCHAIN, 0, table);
	nl_attr_str(&b, NFTA_CHAIN_NAME, chain);
	nl_end(&b);
	return object_query(fd, &b);
}

static void delimiter_add(struct nl_batch *b, uint16_t type)
{
	const struct nfgenmsg head = {.res_id = htons(NFNL_SUBSYS_NFTABLES)};

	nl_begin(b, "change the nftables rules", 0, type, 0, &head, sizeof head);
	nl_end(b);
}

void nft_batch_begin(struct nl_batch *b)
{
	delimiter_add(b, NFNL_MSG_BATCH_BEGIN);
}

int nft_batch_commit(int fd, struct nl_batch *b, struct err *e)
{
	delimiter_add(b, NFNL_MSG_BATCH_END);
	return nl_send_transaction(fd, b, e);
}

void nft_table_add(struct nl_batch *b, const char *table)
{
	message_begin(b, "add an nftables table", NFT_MSG_NEWTABLE, NLM_F_CREATE, table);
	nl_end(b);
}

void nft_table_delete(struct nl_batch *b, const char *table)
{
	message_begin(b, "delete an nftables table", NFT_MSG_DELTABLE, 0, table);
	nl_end(b);
}

void nft_chain_add(struct nl_batch *b, const char *table, const char *chain,
		   const struct nft_hook *hook)
{
	message_begin(b, "add an nftables chain", NFT_MSG_NEWCHAIN, NLM_F_CREATE, table);
	nl_attr_str(b, NFTA_CHAIN_NAME, chain);
	if (hook) {
		nl_attr_str(b, NFTA_CHAIN_TYPE, hook->type);
		nl_nest(b, NFTA_CHAIN_HOOK);
		attr_be32(b, NFTA_HOOK_HOOKNUM, hook->number);
		attr_be32(b, NFTA_HOOK_PRIORITY, (uint32_t)hook->priority);
		nl_unnest(b);
	}
	nl_end(b);
}

void nft_rule_begin(struct nl_batch *b, const char *table, const char *chain)
{
	message_begin(b, "add an nftables rule", NFT_MSG_NEWRULE, NLM_F_CREATE | NLM_F_APPEND,
		      table);
	nl_attr_str(b, NFTA_RULE_CHAIN, chain);
	nl_nest(b, NFTA_RULE_EXPRESSIONS);
}

void nft_rule_end(struct nl_batch *b)
{
	nl_unnest(b);
	nl_end(b);
}

void nft_rule_end_xtables(struct nl_batch *b, uint8_t protocol)
{
	nl_unnest(b);
	nl_nest(b, NFTA_RULE_COMPAT);
	attr_be32(b, NFTA_RULE_COMPAT_PROTO, protocol);
	attr_be32(b, NFTA_RULE_COMPAT_FLAGS, 0);
	nft_rule_end(b);
}

static void expr_begin(struct nl_batch *b, const char *name)
{
	nl_nest(b, NFTA_LIST_ELEM);
	nl_attr_str(b, NFTA_EXPR_NAME, name);
	nl_nest(b, NFTA_EXPR_DATA);
}

static void expr_end(struct nl_batch *b)
{
	nl_unnest(b);
	nl_unnest(b);
}

static void payload_begin(struct nl_batch *b, enum nft_payload_bases header, uint32_t offset,
			  uint32_t n)
{
	expr_begin(b, "payload");
	attr_be32(b, NFTA_PAYLOAD_BASE, header);
	attr_be32(b, NFTA_PAYLOAD_OFFSET, offset);
	attr_be32(b, NFTA_PAYLOAD_LEN, n);
}

void nft_expr_equal(struct nl_batch *b, enum nft_payload_bases header, uint32_t offset,
		    const void *value, uint32_t n)
{
	payload_begin(b, header, offset, n);
	attr_be32(b, NFTA_PAYLOAD_DREG, NFT_REG_1);
	expr_end(b);
	expr_begin(b, "cmp");
	attr_be32(b, NFTA_CMP_SREG, NFT_REG_1);
	attr_be32(b, NFTA_CMP_OP, NFT_CMP_EQ);
	attr_value(b, NFTA_CMP_DATA, value, n);
	expr_end(b);
}

static void port_load(struct nl_batch *b, uint16_t port)
{
	const uint16_t value = htons(port);

	expr_begin(b, "immediate");
	attr_be32(b, NFTA_IMMEDIATE_DREG, NFT_REG_1);
	attr_value(b, NFTA_IMMEDIATE_DATA, &value, sizeof value);
	expr_end(b);
}

void nft_expr_dnat_port(struct nl_batch *b, uint16_t port)
{
	port_load(b, port);
	expr_begin(b, "nat");
	attr_be32(b, NFTA_NAT_TYPE, NFT_NAT_DNAT);
	attr_be32(b, NFTA_NAT_FAMILY, AF_INET);
	attr_be32(b, NFTA_NAT_REG_PROTO_MIN, NFT_REG_1);
	expr_end(b);
}

void nft_expr_set_port(struct nl_batch *b, uint32_t offset, uint16_t port)
{
	port_load(b, port);
	payload_begin(b, NFT_PAYLOAD_TRANSPORT_HEADER, offset, sizeof port);
	attr_be32(b, NFTA_PAYLOAD_SREG, NFT_REG_1);
	attr_be32(b, NFTA_PAYLOAD_CSUM_FLAGS, NFT_PAYLOAD_L4CSUM_PSEUDOHDR);
	expr_end(b);
}

void nft_expr_jump(struct nl_batch *b, const char *chain)
{
	expr_begin(b, "immediate");
	attr_be32(b, NFTA_IMMEDIATE_DREG, NFT_REG_VERDICT);
	nl_nest(b, NFTA_IMMEDIATE_DATA);
	nl_nest(b, NFTA_DATA_VERDICT);
	attr_be32(b, NFTA_VERDICT_CODE, (uint32_t)NFT_JUMP);
	nl_attr_str(b, NFTA_VERDICT_CHAIN, chain);
	nl_unnest(b);
	nl_unnest(b);
	expr_end(b);
}

/* The attributes of matches and targets have the same numbers. */
void nft_expr_xtables(struct nl_batch *b, const char *kind, const char *name, uint32_t revision,
		      const void *info, size_t n)
{
	expr_begin(b, kind);
	nl_attr_str(b, NFTA_MATCH_NAME, name);
	attr_be32(b, NFTA_MATCH_REV, revision);
	nl_attr(b, NFTA_MATCH_INFO, info, n);
	expr_end(b);
}
