/*
 * Internals of the manager.
 *
 * This header defines struct manager. It is private to manager/member, manager/manager.c and
 * manager/manager_accept.c.
 */
#pragma once

#include "manager/member/member.h"

struct first_write;
struct manager_leaving;
struct history;
struct manager_call;
struct membership;
struct raft_link;
struct tag_check;

struct manager {
	struct manager_config config;
	char node[ID_CLUSTER_LEN + 1];
	struct replica *replica;
	struct raft_link *link;
	struct forward *forward;
	struct membership *membership;
	struct services *services;
	/* Passes another manager's liveness report (CONTROL_NODES_ALIVE) to the dispatcher. */
	void (*alive)(struct manager *m, const struct control_request *r);
	/* Starts the jobs that check the tags of these templates; see tag_check.h. */
	void (*tags_check)(struct manager *m, const struct strs *templates,
			   struct tag_check *check);
	struct history *history;
	struct store_watch watch;
	struct first_write *first; /* a new cluster's first write, until we are elected */
	struct manager_call *calls;
	struct manager_call *calls_next; /* the next call in an iteration over `calls` */
	unsigned calls_waiting;          /* calls waiting for a connection to the leader */
	unsigned calls_behind;           /* calls waiting for their entry to be applied here */
	struct world_timer stopping;     /* ends the wait for a leadership transfer at shutdown */
	struct world_timer yielding;     /* transfers leadership so that this node can be removed */
	struct manager_leaving *leaving;
	bool among_others;                  /* other managers existed when it was asked to leave */
	struct world_timer periodic;        /* sends rollback marks periodically */
	unsigned leaderless_checks;         /* consecutive checks that found no leader */
	uint64_t counted_ms;                /* when the rollback counter was last incremented */
	struct raft_node_stats counted;     /* the Raft state at that time */
	uint64_t outdated;                  /* nonce of the last old copy that was logged */
	char skew_node[ID_CLUSTER_LEN + 1]; /* a manager whose clock differs from ours, or empty */
	uint64_t skew_seen_ms;              /* when that was last observed */
	char skew_warning[ERR_MSG_MAX];     /* the warning about it */
	struct world_timer reviewing;       /* rechecks streams once the state is current */
	bool unreviewed; /* a role or manager address has changed since the last review */
	struct world_timer suspecting; /* reports `suspicion` from outside Raft's callbacks */
	const char *suspicion;         /* why this node may no longer be a manager, or NULL */
	uint64_t suspected_ms;
	struct world_timer absent; /* checks for managers that will never come back */
	struct manager_call *absent_call;
	struct err duplicate;  /* the latest refusal of a second machine with a node's identity */
	uint64_t duplicate_ms; /* when that happened */
	bool gone;             /* the demotion or removal of this member is committed */
	bool cut_off; /* the leader refuses it; for a leaving manager this implies `gone` */
	bool closing;
	unsigned closing_parts;
	void (*closed)(void *arg);
	void *closed_arg;
};

/*
 * Checks against the store whether the peer may open a stream for its purpose. Returns 0, -EACCES,
 * or -EAGAIN if this manager is too far behind to tell.
 */
int manager_peer_check(const struct manager *m, const struct stream_peer *peer, struct err *e);
/*
 * Returns 0, or SESSION_DUPLICATE if another machine already has that node's identity.
 * `has_session` says whether the node has a session with this manager.
 */
int manager_duplicate_check(struct manager *m, const struct stream_peer *peer, bool has_session,
			    struct err *e);
/* Returns whether both the peer's certificate and the store say that it is a manager. */
bool manager_peer_is_manager(const struct manager *m, const struct stream_peer *peer);
/*
 * Role tracking (manager_role.c). Replaying the log passes through outdated roles, so open streams
 * are rechecked only while the state is current.
 */
void manager_role_init(struct manager *m);
void manager_role_stop(struct manager *m);
/* Call when a node was updated or removed. */
void manager_role_changed(struct manager *m, const struct node *old, const struct node *cur);
/* Call after a snapshot was installed, since any role may have changed. */
void manager_role_swapped(struct manager *m);
/* Call after entries were applied, from outside libraft. */
void manager_role_applied(struct manager *m);
/* Call when another manager refuses our Raft streams. */
void manager_role_refused(struct manager *m, const char *node);
/* Returns whether this node may no longer be a manager, so that its agent should use another. */
bool manager_role_is_suspected(struct manager *m);

/* Starts or stops the leader's check for absent managers (manager_absent.c). */
void manager_absent_watch(struct manager *m, bool leading);

/* Executes a request forwarded by another manager (manager_execute.c). */
void manager_serve(struct manager *m, struct forward_in *in, const struct control_request *r);
/* Completes the calls that were waiting for `version` to be applied. */
void manager_calls_applied(struct manager *m, uint64_t version);
/* Retries waiting calls after connecting to the leader or becoming the leader. */
void manager_calls_retry(struct manager *m);
/* Completes all remaining calls at shutdown. */
void manager_calls_fail(struct manager *m);
/* Rollback mark callbacks for raft_link_config (manager_rollback.c). `arg` is the manager. */
bool manager_rollback_mark(void *arg, const char *node, struct rollback_mark *ret);
int manager_rollback_check(void *arg, const char *node, const struct rollback_mark *other,
			   struct err *e);
void manager_outdated(void *arg, const struct err *why);
void manager_periodic_start(struct manager *m);
/* Increments the rollback counter if that is due. */
void manager_rollback_advance(struct manager *m);
/* Logs why there is no leader, if that persists (manager_leaderless.c). Called every 10 s. */
void manager_leaderless_log(struct manager *m);
/* Returns whether there is another voter that could become the leader. */
bool manager_has_other_voter(struct manager *m);
/*
 * Gives up this node's manager role with the request `r`, transferring leadership first if
 * necessary (manager_leave.c). `done` is always called; see manager_leave() for the results. A
 * second call ends the first as manager_leaving_end() does.
 */
void manager_give_up(struct manager *m, const struct control_request *r, control_done done,
		     void *arg);
/* Ends a pending manager_give_up(), with -EAGAIN or -EINPROGRESS unless it has taken effect. */
void manager_leaving_end(struct manager *m);
