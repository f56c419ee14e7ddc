/*
 * Requests from operators and clients to a daemon, made as the API's handlers make them.
 *
 * Requests may run concurrently. If the daemon exits, its pending requests fail with REQUEST_LOST.
 */
#pragma once

#include "sim/daemon/host.h"

enum request_kind {
	REQUEST_INIT,
	REQUEST_JOIN,  /* `to` is the host that it joins through */
	REQUEST_LEAVE, /* `force` is --force */
	REQUEST_RECOVER,
	REQUEST_NEW_CLUSTER, /* init --force-new-cluster */
	REQUEST_RESTORE,     /* `force` is --take-over */
	REQUEST_CONTROL,
	REQUEST_READ, /* a read barrier: waits until all acknowledged writes are visible */
};

#define REQUEST_LOST (-ECONNRESET) /* the daemon exited; the outcome is unknown */
#define REQUEST_NONE (-ENOTCONN)   /* the daemon is down, or is not a manager */

struct ask {
	struct ask *next;
	enum request_kind kind;
	struct host *host;
	const struct host *to;
	char *token;
	bool force;
	const struct buf *backup;
	bool changes_role;               /* a promotion or demotion */
	struct cluster_spec spec;        /* for REQUEST_INIT */
	struct control_request *request; /* freed when the request ends */
	struct manager_call *call;
	void (*answered)(struct ask *a); /* may be NULL */
	void *arg;
	uint64_t begun, ended;
	bool done;
	int status;
	char why[160];
	char told[64];    /* its name in the trace; unnamed control requests are not traced */
	uint64_t version; /* from the response */
};

/* Starts the request. The caller owns `a`, and must keep it valid until it is done. */
void request_begin(struct ask *a);
/* Fails all of the host's pending requests with REQUEST_LOST. */
void requests_lost(struct host *h);
/* Runs the simulation until the request is done. Returns false after `ms` milliseconds. */
bool request_wait(struct rig *r, const struct ask *a, unsigned ms);
