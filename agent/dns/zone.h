/*
 * A copy of a zone's records, and the format of the records that say which swarm has a name.
 *
 * All of these are TXT records below _shoal.APEX, and later releases must read them:
 *
 *   www._shoal.example.com       "shoal=1 swarm=ID name=www.example.com addresses=A,B"   a marker
 *   _list-3f._shoal.example.com  "www.example.com"                               an index entry
 *
 * In a marker's name, _apex stands for the apex, _wildcard for "*", and a hash for a name that
 * would be too long. The index exists only in zones that cannot be listed. These functions do no
 * I/O.
 */
#pragma once

#include <string.h>

#include "base/table/table.h"
#include "net/dns/dns_msg.h"

#define DNS_NAME_MAX 253
#define INDEX_SETS 64 /* keeps a set below the 100 records that BIND allows by default */
#define auto_strs CLEANUP(strs_done) struct strs

struct zone_record {
	uint32_t type, ttl_s;
	char *text;        /* an address, a target, or a TXT record's strings joined */
	char *id;          /* at Cloudflare */
	bool proxied;      /* at Cloudflare */
	struct bytes data; /* as a name server sent it */
};

struct zone_node {
	LIST_OF(struct zone_record) records; /* its own, not those of a wildcard */
	bool exists;                         /* it or a name below it has records (RFC 4592) */
	bool redirected;                     /* a name above it has a DNAME record */
	char *error;                         /* why it could not be read */
};

struct zone {
	char *apex;
	MAP_OF(struct zone_node) nodes;
	bool indexed;        /* its markers are found through the index */
	bool atomic;         /* visitors see all changes of a request at once */
	bool wildcards_pass; /* a wildcard also applies at and below names without records */
	uint32_t least_ttl_s;
};
extern const struct table zone_table;

/* Returns the name's node, or an empty one. */
const struct zone_node *zone_node(const struct zone *z, const char *name);
/* Returns the node's first record of this type, or NULL. */
const struct zone_record *node_record(const struct zone_node *node, enum dns_type type);
/* Adds a record with the normalized text, and returns it. It is valid until the next change. */
struct zone_record *zone_add(struct zone *z, const char *name, unsigned type, const char *text);

/* Returns whether `name` is `domain` or a name below it. */
bool name_is_in(const char *name, const char *domain);
/* Returns whether the name is a lower-case host name, or a wildcard. */
bool name_is_host(const char *name);
bool name_is_ascii(const char *name);

/* Returns the name without its first label, or "". */
static inline const char *name_parent(const char *name)
{
	const char *dot = strchr(name, '.');

	return dot ? dot + 1 : "";
}

struct marker {
	char *swarm, *name;
	struct strs addresses;
};
#define auto_marker CLEANUP(marker_done) struct marker

/* Returns 1, 0 if the text is no marker, or -EINVAL if it is damaged or of a later version. */
int marker_read(const char *text, struct marker *ret);
void marker_done(struct marker *m);

/* The caller frees the results of these functions. `name` must be in the zone. */
char *marker_text(const char *swarm, const char *name, const struct strs *addresses);
char *marker_name(const struct zone *z, const char *name);
char *index_set_name(const struct zone *z, unsigned set);
char *index_name(const struct zone *z, const char *name);
