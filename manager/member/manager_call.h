/*
 * The state of a call, which is a control request in progress.
 *
 * manager_call.c routes it. On the leader, manager_demotion.c prepares it and manager_execute.c
 * executes it. This header is private to those files.
 */
#pragma once

#include "manager/member/manager_impl.h"

enum call_state {
	CALL_WRITE,   /* in the local write queue */
	CALL_CONNECT, /* waiting for a connection to the leader */
	CALL_UNVOTE,  /* waiting for the target manager to stop being a voter */
	CALL_SENT,    /* sent to the leader */
	CALL_CATCHUP, /* committed, but not yet applied here */
	CALL_READ,    /* waiting for a local barrier */
	CALL_YIELD,   /* waiting for a new leader to execute it */
	CALL_LEADER,  /* only waiting for a leader to be elected */
	CALL_TAGS,    /* waiting for the check of an unchanged stack's tags */
	CALL_RECORDS, /* committed, and writing the audit records that did not fit */
};

struct manager_call {
	struct manager *manager;
	enum call_state state;
	control_done done; /* NULL once cancelled or completed */
	void *arg;
	struct control_request *request; /* a copy, made if the request has to wait here */
	bool packed;                     /* that copy is a single allocation */
	struct control_answer answer;
	struct replica_op op;
	struct proposer_read read;
	struct tag_check *tags;
	struct deferred_audit *deferred;
	uint64_t sent_id;
	bool entering;   /* the function that started the call has not returned yet */
	bool ended;      /* it completed while `entering` was set */
	bool unvoting;   /* it must call membership_unvote_end() */
	bool reading;    /* a read barrier, which fails unless we catch up */
	bool confirming; /* its response was lost, but the store may still show that it succeeded */
	struct world_timer timer;
	uint64_t deadline_ms; /* deadline for a leader to be elected */
	struct manager_call *prev, *next;
};

/* ---- manager_call.c ---- */

/* Copies the request into the call, unless it has a copy. */
void manager_call_keep_request(struct manager_call *c, const struct control_request *r);
/* Calls the call's `done`, and frees it unless `entering` is set. */
void manager_call_end(struct manager_call *c, int status, const struct err *e);
/*
 * Clears `entering`, and completes the call if `rc` is an error. Returns the call, or frees it and
 * returns NULL if it has completed.
 */
struct manager_call *manager_call_entered(struct manager_call *c, int rc, const struct err *e);
/* Sets the error for a request that arrives during shutdown, and returns -EAGAIN. */
int manager_shutdown_error(struct err *e);

/* ---- manager_execute.c ---- */

/* Queues the request as a write. Unless this fails, the call ends once that has been executed. */
int manager_call_write(struct manager_call *c, const struct control_request *r, struct err *e);
/* Queues a read barrier. Unless this fails, the call ends once that has been passed. */
int manager_call_barrier(struct manager_call *c, struct err *e);

/* ---- manager_demotion.c ---- */

/*
 * Prepares for a request that demotes or removes a manager. Returns 0 if the caller must write the
 * request now, as for any other request; 1 if the call continues by itself; or -errno.
 */
int manager_call_demotion_prepare(struct manager_call *c, const struct control_request *r,
				  struct err *e);
