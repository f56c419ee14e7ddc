/*
 * The state of one change of a record. This header is private to agent/acme.
 */
#pragma once

#include <string.h>

#include "agent/acme/message.h"
#include "agent/acme/record.h"

struct record_change {
	const struct dns_change *change;
	const struct dns_credentials *credentials;
	char *name; /* of the record, after all aliases */
	struct registry *registry;
	struct cancel *cancel;
};

/*
 * Sends the request, and checks the response, which it appends to the empty `ret`. `server` is a
 * name server, the credentials' `server`, or NULL for the host's resolvers.
 */
int dns_exchange(const struct record_change *c, const char *server, struct dns_request *request,
		 struct buf *ret, struct err *e);

int cloudflare_apply(const struct record_change *c, struct err *e);
int acme_dns_apply(const struct record_change *c, struct err *e);

/* Returns the name without its first label, or "". */
static inline const char *name_parent(const char *name)
{
	const char *dot = strchr(name, '.');

	return dot ? dot + 1 : "";
}
