/*
 * Parses DNS queries and builds responses (RFC 1035, RFC 6891).
 *
 * The input is untrusted. These functions do no I/O and allocate nothing, so they can be fuzzed
 * directly.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/addr.h"

#define DNS_NAME_TEXT 1020 /* bytes in a name with \DDD escapes, including the NUL */
#define DNS_HEADER 12      /* bytes */
#define DNS_UDP_MIN 512    /* bytes that every client accepts over UDP */
#define DNS_UDP_MAX 4096   /* most bytes that we send over UDP, even if EDNS allows more */
#define DNS_MESSAGE_MAX 65535

enum dns_type {
	DNS_A = 1,
	DNS_NS = 2,
	DNS_CNAME = 5,
	DNS_SOA = 6,
	DNS_PTR = 12,
	DNS_MX = 15,
	DNS_TXT = 16,
	DNS_AAAA = 28,
	DNS_SRV = 33,
	DNS_OPT = 41,
	DNS_ANY = 255,
};

enum dns_rcode {
	DNS_NOERROR = 0,
	DNS_FORMERR = 1,
	DNS_SERVFAIL = 2,
	DNS_NXDOMAIN = 3,
	DNS_NOTIMP = 4,
	DNS_REFUSED = 5,
	DNS_BADVERS = 16, /* its upper bits are in the EDNS record */
};

struct dns_query {
	uint16_t id;
	uint16_t flags;           /* as received */
	uint16_t type;            /* enum dns_type, or any other number */
	uint16_t class;           /* 1 is IN */
	char name[DNS_NAME_TEXT]; /* lower case, no trailing dot; the root is "" */
	uint16_t question_len;    /* bytes in the question section, which follows the header */
	bool edns;
	uint8_t edns_version;
	uint16_t udp_size; /* the client's UDP limit in bytes; at least 512 */
};

/*
 * Parses a query. Returns 0, or -EBADMSG if it must be dropped because it is too short or is a
 * response. A positive result is the enum dns_rcode to reply with, FORMERR or NOTIMP; `id` and
 * `flags` are then set and `question_len` is 0.
 */
int dns_query_parse(const uint8_t *p, size_t n, struct dns_query *ret);

/* Returns whether `answer` is a response to `query`, with the same ID, opcode and question. */
bool dns_answers(const uint8_t *query, size_t query_len, const uint8_t *answer, size_t answer_len);

/*
 * Returns whether the name has exactly one label: true for "web", false for "web.example" and "".
 */
bool dns_name_is_single(const char *name);

/*
 * Converts a reverse name such as "4.3.2.1.in-addr.arpa", or one in ip6.arpa. Returns 0 or -EINVAL.
 */
int dns_name_to_ip(const char *name, struct net_ip *ret);

/* A response that is being built in the caller's buffer. */
struct dns_answer {
	uint8_t *p;
	size_t len, max; /* bytes */
	uint16_t answers;
	uint16_t extras; /* records in the additional section */
	bool edns;
	uint8_t extended_rcode;
	bool truncated;
};

/*
 * Begins a response to `q`, whose raw bytes are `query`, and copies its question. `max` is the size
 * of `p`, at least DNS_HEADER + question_len + 11. Always sets the RA flag.
 */
void dns_answer_init(struct dns_answer *a, uint8_t *p, size_t max, const struct dns_query *q,
		     const uint8_t *query, enum dns_rcode rcode);
/* Adds an A or AAAA record for the queried name. If it does not fit, sets the TC flag instead. */
void dns_answer_add_ip(struct dns_answer *a, const struct net_ip *ip, uint32_t ttl_s);
/* Adds a PTR record. Returns -EINVAL and adds nothing if `name` is empty or not a valid name. */
int dns_answer_add_ptr(struct dns_answer *a, const char *name, uint32_t ttl_s);

/* One SRV record (RFC 2782). The string and the addresses are borrowed. */
struct dns_service {
	const char *target;
	uint16_t port;
	const struct net_ip *ips; /* the target's addresses */
	size_t ip_count;
	size_t at; /* private to dns_answer_add_services() */
};

/*
 * Adds SRV records of equal priority and weight, and as many of the targets' addresses as fit.
 * Skips targets with invalid names. No record may be added afterwards.
 */
void dns_answer_add_services(struct dns_answer *a, struct dns_service *v, size_t n, uint32_t ttl_s);
/* Writes the counts, the flags and the EDNS record. Returns the message's length in bytes. */
size_t dns_answer_finish(struct dns_answer *a);
