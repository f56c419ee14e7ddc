/*
 * What operators and clients ask of a daemon, as its API's routes do it, and what came of it. An
 * ask may be under way beside others; one whose daemon ends has no answer. Called by the histories.
 */
#pragma once

#include "sim/daemon/host.h"

enum request_kind {
	REQUEST_INIT,
	REQUEST_JOIN,  /* `to` is the host through which it joins */
	REQUEST_LEAVE, /* with force */
	REQUEST_RECOVER,
	REQUEST_NEW_CLUSTER, /* init --force-new-cluster */
	REQUEST_RESTORE,     /* `force` is --take-over */
	REQUEST_CONTROL,
	REQUEST_READ, /* until all that was acknowledged before can be read there */
};

#define REQUEST_LOST (-ECONNRESET) /* the daemon ended before it answered: nobody knows */
#define REQUEST_NONE (-ENOTCONN)   /* it is off, or is no manager */

struct ask {
	struct ask *next;
	enum request_kind kind;
	struct host *host;
	const struct host *to;
	char *token;
	bool force;
	const struct buf *backup;
	bool changes_role;               /* of a manager, or to one */
	struct cluster_spec spec;        /* of a new swarm */
	struct control_request *request; /* taken */
	struct manager_call *call;
	void (*answered)(struct ask *a); /* may be NULL */
	void *arg;
	uint64_t begun, ended;
	bool done;
	int status;
	char why[160];
	char told[64];    /* what the trace calls it; a control request without it is not told */
	uint64_t version; /* of the answer */
};

/* Begins with it; `a` is the asker's, and lives until it is done. */
void request_begin(struct ask *a);
/* What this host was asked has no answer. */
void requests_lost(struct host *h);
/* Runs the simulation until it is done, or for so long; then false. */
bool request_wait(struct rig *r, const struct ask *a, unsigned ms);
