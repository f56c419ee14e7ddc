/*
 * A lease: the place of a single container, which is no task, in an attachable overlay. A node
 * tells the managers all of its wishes whenever they differ from its leases, so nothing depends on
 * a single message: what a crash, a lost frame or a restored backup has left is put right.
 */
#pragma once

#include "model/swarm/object.h"

struct lease_request {
	char *endpoint;        /* its id, which the node has chosen */
	char *network;         /* a name, an id or its beginning */
	struct strs addresses; /* without lengths; of a family that is missing, any is given */
	char *mac;             /* empty: derived from its address */
	char *name;            /* the container's. It and the aliases are all that may change. */
	struct strs aliases;
	struct table_rest *rest;
};
extern const struct table lease_request_table;

/* Its id is "NODE.KEY". Without addresses and refusal it waits for the allocator. */
struct lease {
	struct object o;
	char *node;
	struct lease_request request;
	char *network;         /* its id; NULL in one that is refused */
	struct strs addresses; /* CIDR */
	int32_t status;        /* 0, or the negative errno of a refusal */
	char *message;
	struct table_rest *rest;
};
extern const struct table lease_table;

/* SESSION_LEASES, from the agent. */
struct lease_requests {
	uint64_t sequence; /* rises with each change */
	LIST_OF(struct lease_request) all;
	struct table_rest *rest;
};
extern const struct table lease_requests_table;

/* SESSION_LEASES, to the agent: after their networks, and these networks' tables. */
struct lease_list {
	uint64_t sequence; /* of the last wishes of this session that were dealt with */
	bool too_early;    /* they were not stored: the leader's version has no leases */
	LIST_OF(struct lease) all;
	struct table_rest *rest;
};
extern const struct table lease_list_table;

/* Its key in its network's table. */
const char *lease_key(const struct lease *l);
bool lease_names_equal(const struct lease_request *a, const struct lease_request *b);
/* Form and bounds. -EINVAL. */
int lease_request_check(const struct lease_request *w, struct err *e);
int lease_requests_check(const struct lease_requests *w, struct err *e);
/* -EPERM, in the words that clients know. */
int lease_not_attachable(const char *network, struct err *e);
