/*
 * A minimal netlink client.
 *
 * Requests are collected in a batch of limited size, which is sent with one system call and
 * acknowledged once. A process that is killed has therefore sent all of the batch or none of it.
 * This file knows nothing about links or tables. Internal to net.
 */
#pragma once

#include <linux/netlink.h>
#include <stdbool.h>
#include <stdint.h>

#include "base/buf.h"
#include "base/err.h"
#include "base/addr.h"
#include "base/limits/network/network.h"

#define NL_NEST_MAX 5 /* maximum nesting depth of attributes */

struct nl_batch {
	struct buf buf;
	size_t message;           /* offset of the open message */
	size_t nest[NL_NEST_MAX]; /* offsets of the open nested attributes */
	unsigned depth;
	struct nl_step *steps; /* one per message */
	unsigned count, cap;
};

#define auto_batch CLEANUP(nl_batch_done) struct nl_batch

#define NL_BATCH_INIT ((struct nl_batch){.buf = BUF_INIT(LIMIT_NETLINK_BATCH)})
/* For requests that carry keys: both the request and the response are wiped after use. */
#define NL_BATCH_SECRET ((struct nl_batch){.buf = BUF_SECRET(LIMIT_NETLINK_BATCH)})
void nl_batch_done(struct nl_batch *b);

/* Opens a netlink socket in the namespace (-1: the thread's). The caller closes *ret_fd. */
int nl_open(int netns_fd, int protocol, int *ret_fd, struct err *e);

/*
 * Begins a message with the family header `head`. `what` is a static string that completes the
 * error message "cannot ...", such as "create a bridge". `tolerate` is an errno to treat as
 * success, such as EEXIST, or 0.
 */
void nl_begin(struct nl_batch *b, const char *what, int tolerate, uint16_t type, uint16_t flags,
	      const void *head, size_t head_len);
void nl_end(struct nl_batch *b);

void nl_attr(struct nl_batch *b, uint16_t type, const void *p, size_t n);
void nl_attr_u8(struct nl_batch *b, uint16_t type, uint8_t v);
void nl_attr_u16(struct nl_batch *b, uint16_t type, uint16_t v);
void nl_attr_u32(struct nl_batch *b, uint16_t type, uint32_t v);
void nl_attr_str(struct nl_batch *b, uint16_t type, const char *s);
void nl_attr_ip(struct nl_batch *b, uint16_t type, const struct net_ip *ip);
/* Appends bytes without an attribute header, such as a struct that starts a nested attribute. */
void nl_raw(struct nl_batch *b, const void *p, size_t n);
void nl_nest(struct nl_batch *b, uint16_t type);
void nl_unnest(struct nl_batch *b);

/*
 * Sends the batch and empties it. Returns the first error that is not tolerated, with the kernel's
 * explanation. The kernel still processes the messages after a failed one.
 */
int nl_send(int fd, struct nl_batch *b, struct err *e);
/*
 * Like nl_send(), for a netfilter transaction. The kernel does not acknowledge its last message,
 * but has queued all errors when the system call returns.
 */
int nl_send_transaction(int fd, struct nl_batch *b, struct err *e);
/* Sends the batch if it is more than half full. Use it when adding many messages. */
int nl_send_if_full(int fd, struct nl_batch *b, struct err *e);

/*
 * Receives one message. A negative result fails the dump, whose remainder is discarded. `m` is NULL
 * if the kernel's tables changed and the dump restarts: discard what was collected so far.
 */
typedef int (*nl_message_fn)(void *arg, const struct nlmsghdr *m);
/*
 * Sends the batch's only message with NLM_F_DUMP, calls `fn` for each result and empties the batch.
 */
int nl_dump(int fd, struct nl_batch *b, nl_message_fn fn, void *arg, struct err *e);
/* Like nl_dump(), but for a request with a single response. Returns the kernel's error code. */
int nl_get(int fd, struct nl_batch *b, nl_message_fn fn, void *arg, struct err *e);

/*
 * Returns a message's family header of `size` bytes, and indexes the attributes after it by type
 * into ret[0..max]. Absent ones are NULL; types above `max` are ignored. Returns NULL if `m` is
 * NULL, is too short, or has another type than a nonzero `type`.
 */
const void *nl_message(const struct nlmsghdr *m, uint16_t type, size_t size,
		       const struct nlattr **ret, unsigned max);
/* Indexes the attributes inside `outer` in the same way. If that is NULL, all are absent. */
void nl_nested(const struct nlattr *outer, const struct nlattr **ret, unsigned max);
static inline const void *nl_data(const struct nlattr *a)
{
	return (const char *)a + NLA_HDRLEN;
}
static inline size_t nl_len(const struct nlattr *a)
{
	return a->nla_len - NLA_HDRLEN;
}
/*
 * Returns the item after `after` in a nested list, the first one if `after` is NULL, or NULL at the
 * end. `list` may be NULL.
 */
const struct nlattr *nl_item(const struct nlattr *list, const struct nlattr *after);
/* These return 0 if the attribute is NULL or too short. */
uint32_t nl_u32(const struct nlattr *a);
uint16_t nl_u16(const struct nlattr *a);
uint8_t nl_u8(const struct nlattr *a);
/* Copies a string attribute, truncated to `room` bytes. A NULL attribute gives "". */
void nl_str(const struct nlattr *a, char *ret, size_t size);
/* Returns an address whose family follows from the length, or family 0 if it is NULL or invalid. */
struct net_ip nl_ip(const struct nlattr *a);
