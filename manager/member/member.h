/*
 * This node as a member among the managers: the replicated state, its time, who leads, and requests
 * that are carried out here or sent to the leader. It works the same whether this manager leads or
 * follows. Below the services that a manager gives (manager/session), which know their manager by
 * this header alone; api and main see it through manager/manager.h.
 */
#pragma once

#include "base/stream/stream.h"
#include "manager/member/forward.h"
#include "manager/raft/rollback_detect.h"
#include "manager/replica/replica.h"

struct manager;
struct services;

/* What it is opened with, see manager_open(). */
struct manager_config {
	const struct world *world;
	struct stream_hub *hub; /* its identity is this node's */
	struct raft_io *io;     /* the raft log, opened; lives longer than the manager */
	const char *node;       /* this node's id */
	struct stream_machine machine;
	uint64_t raft_id;
	struct raft_node_options raft;
	struct rollback_marks
		*rollback_marks; /* outlives the manager; NULL: nobody is told or judged */
	void *arg;
	/*
	 * Where another manager listened as far as this node remembers, or -ENOENT: asked for those
	 * that the store does not know. After a restart the managers must find each other before
	 * any of them can apply the log that says where they are. May be NULL.
	 */
	int (*address)(void *arg, const char *node, char ret[STREAM_ADDRESS_MAX]);
	/* May be NULL. Who leads, or how this manager stands, has changed. */
	void (*changed)(void *arg);
	/*
	 * This node may be no manager any more: its own log or other managers say so. Only the
	 * swarm can answer that; until it has, this may come again.
	 */
	void (*suspected)(void *arg, const char *why);
	/* Another manager says that the state here is an old copy that was put back. May be NULL.
	 */
	void (*outdated)(void *arg, const struct err *why);
};

/*
 * Leaving was asked of this node. Call it at once, and manager_leave() when the node is ready: one
 * that has become the last manager meanwhile does not take the swarm's state away from nodes that
 * need it.
 */
void manager_leave_asked(struct manager *m);
/*
 * This node is about to leave the swarm: hands leadership over and has the others take its vote, so
 * that they do not count on it any more. `done` always comes: 0, also when it is the last manager,
 * or with the reason: -ETIMEDOUT or -EPERM when the others could not agree, and -EBUSY when it must
 * stay, see above.
 */
void manager_leave(struct manager *m, control_done done, void *arg);
/*
 * Whether a peer whose certificate is not valid now may come in all the same, because the state
 * knows it as a member: 0. `e` comes with what is wrong with the certificate; it, or that the node
 * was removed, is the refusal.
 */
int manager_excuse(struct manager *m, const struct stream_peer *peer, struct err *e);

/* Requests */

/*
 * Carries a request out, here or at the leader. `done` comes once its effect can be read here: 0
 * and the answer; a refusal; -EINPROGRESS: the outcome is unknown; -EHOSTUNREACH: there is no
 * leader. It may come before this returns. The request is only read during the call. Returns a
 * handle for manager_cancel(), valid until `done`; NULL when `done` has come already.
 */
struct manager_call;
struct manager_call *manager_control(struct manager *m, const struct control_request *r,
				     control_done done, void *arg);
/* The asker has gone: `done` does not come any more; a write that still waits is dropped. */
void manager_cancel(struct manager_call *call);

/*
 * Whether reads of the swarm may be answered now: 0, or -EHOSTUNREACH with the reason when this
 * manager has had no contact with a leader for an election timeout (manager_why.c).
 */
int manager_readable(struct manager *m, struct err *e);
/*
 * For who asks while there is no leader: `done` comes with 0 as soon as reads may be answered. One
 * that is being elected is waited for; without one for longer than that the answer is the reason,
 * at once.
 */
struct manager_call *manager_await(struct manager *m, control_done done, void *arg);
/* That another manager's clock shows another time, and what to do; NULL: none does. */
const char *manager_clock_trouble(const struct manager *m);
/* Returns a message if two machines have recently claimed one node identity; else NULL. */
const char *manager_duplicate_trouble(const struct manager *m);
/* For ?consistent=1: `done` comes when all that was acknowledged before has been applied here. */
struct manager_call *manager_read_barrier(struct manager *m, control_done done, void *arg);

struct store *manager_store(struct manager *m);
/* The leader's node id, NULL while none is known. Until the loop's next turn. */
const char *manager_leader(struct manager *m);
bool manager_is_leading(const struct manager *m);
/* Whether a manager node can be reached from here, as `node ls` shows it. */
enum node_reachability manager_reachability(struct manager *m, const char *node);
const struct world *manager_world(struct manager *m);
/* This node's id, and the hub of its streams. */
const char *manager_self(const struct manager *m);
struct stream_hub *manager_hub(const struct manager *m);
/* The leader's time, by which it writes; for the leader alone. */
int64_t manager_now_ns(struct manager *m);
struct raft_node *manager_raft(struct manager *m);
struct forward *manager_forward(const struct manager *m);
/* What is served with it (manager/session/services.h): kept here for its parts to find each other.
 */
struct services *manager_services(const struct manager *m);
