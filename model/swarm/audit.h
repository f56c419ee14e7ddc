/*
 * Records of the audit log.
 *
 * A record describes one API request that changed something, or tried to, or that was refused. It
 * never holds a request's body or credentials.
 */
#pragma once

#include "model/swarm/access.h"

/* KIND_AUDIT. Its time is `o.created`. */
struct audit_record {
	struct object o;
	struct caller caller;
	char *object;   /* the name or ID of what the request was about, or NULL */
	int32_t status; /* the HTTP status */
	char *message;  /* why it failed, or NULL */
	uint32_t count; /* how many similar refusals it stands for; 0 means one */
	struct table_rest *rest;
};
extern const struct table audit_record_table;
