/*
 * The agent's side of a session (model/wire/session.h). It keeps a session open to any manager that
 * answers, sends what the worker reports, and passes on what the managers decide. Knows neither the
 * states of tasks nor networks. Called by main, on the loop thread.
 */
#pragma once

#include <uv.h>

#include "base/stream/stream.h"
#include "model/wire/session.h"

struct session_client;

struct session_client_ops {
	/* Fills in what this node is now; the session frees it. */
	void (*describe)(void *arg, struct session_open *ret);
	void (*connected)(void *arg, bool connected);
	/*
	 * The address of this node's own manager, as seen from here, which does not depend on the
	 * host's addresses. -ENOENT: it is where the managers say. May be NULL.
	 */
	int (*own_manager)(void *arg, char ret[STREAM_ADDRESS_MAX]);
	/*
	 * Before `welcome`: 0, or why this manager must not be listened to (it belongs to a swarm
	 * that has ended). Then the session ends and others are tried. May be NULL.
	 */
	int (*judge)(void *arg, const struct session_welcome *w, struct err *e);
	/*
	 * The heartbeat's period, the managers' addresses, this node's spec: at the start and when
	 * they change.
	 */
	void (*welcome)(void *arg, const struct session_welcome *w);
	void (*assign)(void *arg, const struct session_assign *a);
	/* A secret or config for a task of this node; wiped after the call. */
	void (*secret)(void *arg, const struct session_secret *s);
	/* -ESTALE: it does not fit what is known, so the whole table is asked for. */
	int (*peers)(void *arg, const struct session_peers *p);
	/* Keys of encrypted overlays; wiped after the call. May be NULL. */
	void (*keys)(void *arg, const struct session_keys *k);
	/* The answer to session_client_certify(). */
	void (*certificate)(void *arg, const struct session_cert *c);
	/* What is to be measured from now on; nothing, if it is empty. May be NULL. */
	void (*measure)(void *arg, const struct session_measure *m);
	/* A manager wants a data stream (model/wire/data.h). May be NULL. */
	void (*data)(void *arg, const struct data_request *r);
	/* The leader's word about an image (model/wire/share.h). May be NULL. */
	void (*share)(void *arg, const struct share_order *o);
	/* All leases of this node (model/swarm/lease.h). May be NULL. */
	void (*leases)(void *arg, const struct lease_list *l);
	/* Another node's question or answer (model/wire/trace.h). May be NULL. */
	void (*trace)(void *arg, const struct trace_note *n);
	/* A manager refused this node, or could not be reached: for the log. */
	void (*refused)(void *arg, const struct err *why);
};

struct session_client_config {
	uv_loop_t *loop;
	struct stream_hub *hub;
	const char *node; /* this node's id: if it is a manager itself, it is asked first */
	const struct session_client_ops *ops;
	void *arg;
};

struct session_client *session_client_new(const struct session_client_config *config,
					  const struct session_manager *managers, size_t n);
/* Closes it. `done` comes once nothing uses it and it is freed. No other callback comes. */
void session_client_close(struct session_client *c, void (*done)(void *arg), void *arg);

/* A task's status has changed. It is sent soon, and again until a manager has taken it. */
void session_client_report(struct session_client *c, const char *task,
			   const struct task_status *status);
/* Asks for a new certificate. If no answer comes, the caller asks again. */
void session_client_certify(struct session_client *c, const struct session_cert_request *r);
/*
 * Takes this node's tasks out of all balancers, for as long as this client lives. `done` comes once
 * they are out and have had their time to settle, or after LIMIT_WITHDRAW_MS without an answer; at
 * once if there is no session, or its manager is too old.
 */
void session_client_withdraw(struct session_client *c, void (*done)(void *arg), void *arg);
/*
 * Tells a manager that this node leaves the swarm. Call it when nothing is left of its tasks.
 * `left` comes once a manager has taken it or cannot be reached, or after two seconds; at once if
 * there is no session.
 */
void session_client_leave(struct session_client *c, void (*left)(void *arg), void *arg);
/* What was measured. Without a session it is dropped, since the next report comes soon. */
void session_client_measured(struct session_client *c, const struct session_measured *m);
/* Dropped without a session. If no answer comes, the caller asks again. */
void session_client_leases(struct session_client *c, const struct lease_requests *w);
/* Dropped without a session, as well. -ENOTSUP: its manager is too old to share images. */
int session_client_share(struct session_client *c, const struct share_report *r);
/* -ENOTCONN: there is no session. -ENOTSUP: its manager is too old to pass it on. */
int session_client_trace(struct session_client *c, const struct trace_note *n);
/* The kernel has this version of a table. 0: the table is lost, and is asked for again. */
void session_client_applied(struct session_client *c, const char *network, uint64_t version);
/* The host has changed: the node is described again. */
void session_client_describe(struct session_client *c);
