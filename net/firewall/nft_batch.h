/*
 * Builds small nftables transactions as netlink messages.
 *
 * This is for rules that every container needs, where a run of the nft program would cost too much.
 * All objects are in the family `ip`. A rule is a sequence of expressions that share one register.
 */
#pragma once

#include <linux/netfilter/nf_tables.h>

#include "net/kernel/netlink.h"

/* Return 1 if the object exists, 0 if not, or -errno. A transaction that fails would wait for an
 * RCU grace period. */
int nft_table_exists(int fd, const char *table);
int nft_chain_exists(int fd, const char *table, const char *chain);

void nft_batch_begin(struct nl_batch *b);
/* Applies the transaction through the NETLINK_NETFILTER socket `fd`, and empties the batch. */
int nft_batch_commit(int fd, struct nl_batch *b, struct err *e);

struct nft_hook {
	const char *type; /* "filter" or "nat" */
	uint32_t number;  /* NF_INET_* */
	int32_t priority;
};

/* Adding a table or chain that exists changes nothing. `hook` is NULL for a regular chain. */
void nft_table_add(struct nl_batch *b, const char *table);
void nft_table_delete(struct nl_batch *b, const char *table);
void nft_chain_add(struct nl_batch *b, const char *table, const char *chain,
		   const struct nft_hook *hook);

/* Appends a rule that consists of the expressions between these two calls. */
void nft_rule_begin(struct nl_batch *b, const char *table, const char *chain);
void nft_rule_end(struct nl_batch *b);

/* Matches packets that have the `n` bytes of `value` at `offset` in a header. */
void nft_expr_equal(struct nl_batch *b, enum nft_payload_bases header, uint32_t offset,
		    const void *value, uint32_t n);
/* Writes a port at `offset` in a TCP or UDP header, and updates the checksum. */
void nft_expr_set_port(struct nl_batch *b, uint32_t offset, uint16_t port);
/* Translates the destination port of an IPv4 connection. The chain must be of type nat. */
void nft_expr_dnat_port(struct nl_batch *b, uint16_t port);
void nft_expr_jump(struct nl_batch *b, const char *chain);
/* Calls an iptables extension. `kind` is "match" or "target", and `info` the extension's struct. */
void nft_expr_xtables(struct nl_batch *b, const char *kind, const char *name, uint32_t revision,
		      const void *info, size_t n);
/* Ends a rule with iptables extensions, which need to know the protocol that it matches. */
void nft_rule_end_xtables(struct nl_batch *b, uint8_t protocol);
