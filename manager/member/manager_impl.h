/*
 * What the files of the manager share. Included by manager/manager*.c and those of this room alone.
 */
#pragma once

#include "manager/member/member.h"

struct first_write;
struct manager_leaving;
struct history;
struct manager_call;
struct membership;
struct raft_link;

struct manager {
	struct manager_config config;
	char node[ID_CLUSTER_LEN + 1];
	struct replica *replica;
	struct raft_link *link;
	struct forward *forward;
	struct membership *membership;
	struct services *services;
	/* Another manager says who is alive (CONTROL_NODES_ALIVE): the services judge by it. */
	void (*alive)(struct manager *m, const struct control_request *r);
	struct history *history;
	struct store_watch watch;
	struct first_write *first; /* of a new cluster, until this manager leads */
	struct manager_call *calls;
	struct manager_call *calls_next; /* of a walk that answers them */
	unsigned calls_waiting;          /* for a connection to the leader */
	struct world_timer stopping;     /* hands leadership over before it closes */
	struct world_timer yielding;     /* another has to lead, to remove this node */
	struct manager_leaving *leaving;
	bool among_others;              /* there were other managers when it was asked to leave */
	struct world_timer telling;     /* the others where this manager stands */
	unsigned mute;                  /* how often in a row there was no leader then */
	uint64_t counted_ms;            /* when its standing was last counted on */
	uint64_t outdated;              /* whom it was last said that its state is an old copy */
	char apart[ID_CLUSTER_LEN + 1]; /* whose clock was last said to be another; "" none */
	uint64_t apart_ms;              /* when that was last heard */
	char apart_why[ERR_MSG_MAX];    /* the sentence for it */
	struct world_timer reviewing;   /* streams, once the state is current */
	bool unreviewed;                /* a role, or where a manager is, has changed since */
	struct world_timer suspecting;  /* told outside of raft's calls */
	const char *suspicion; /* why this node may be no manager any more; NULL: it is one */
	uint64_t suspected_ms;
	struct world_timer absent; /* looks for managers that never came */
	struct manager_call *absent_call;
	struct err duplicate;  /* the latest refusal of a second machine with a node's identity */
	uint64_t duplicate_ms; /* when that was */
	bool gone;             /* this member is out, as the committed log says */
	bool cut_off;          /* the leader refuses it: the same, for one that is to go */
	bool closing;
	unsigned closing_parts;
	void (*closed)(void *arg);
	void *closed_arg;
};

/* Whether this peer may have a stream of its purpose, as the store is now. */
int manager_peer_check(const struct manager *m, const struct stream_peer *peer, struct err *e);
/* Returns 0, or SESSION_DUPLICATE if another machine is already that node. */
int manager_duplicate_check(struct manager *m, const struct stream_peer *peer, struct err *e);
/* Whether it is a manager, by its certificate and by the store. */
bool manager_peer_is_manager(const struct manager *m, const struct stream_peer *peer);
/*
 * What this manager knows of roles (manager_role.c). Its state may be old: a log that is read anew
 * tells of all that was once. So others' streams are looked through only when it is current.
 */
void manager_role_init(struct manager *m);
void manager_role_stop(struct manager *m);
/* A node has changed or gone. */
void manager_role_changed(struct manager *m, const struct node *old, const struct node *cur);
/* Whom it concerns is not known: after a restored snapshot. */
void manager_role_swapped(struct manager *m);
/* Outside of raft's calls, after entries were applied. */
void manager_role_applied(struct manager *m);
/* Another manager does not take raft's streams from this one. */
void manager_role_refused(struct manager *m, const char *node);
/* Whether this node's agent had better ask other managers now. */
bool manager_role_is_suspected(struct manager *m);

/* While this manager leads, it looks for managers that joined and never came. */
void manager_absent_watch(struct manager *m, bool leading);

/* A request of another manager (manager_call.c). */
void manager_serve(struct manager *m, struct forward_in *in, const struct control_request *r);
/* Calls that wait for this version to be applied here can be answered. */
void manager_calls_applied(struct manager *m, uint64_t version);
/* Calls that wait for a connection to the leader may go: there is one, or this manager leads. */
void manager_calls_retry(struct manager *m);
/* Answers every call that is still open: the manager stops. */
void manager_calls_fail(struct manager *m);
/* Where managers stand (manager_rollback.c): for the link, `arg` is the manager. */
bool manager_rollback_mark(void *arg, const char *node, struct rollback_mark *ret);
int manager_stands(void *arg, const char *node, const struct rollback_mark *other, struct err *e);
void manager_outdated(void *arg, const struct err *why);
void manager_telling_start(struct manager *m);
/* Says in the log why there is no leader, if that lasts (manager_why.c). Every 10 s. */
void manager_why_say(struct manager *m);
/* Whether another voter could lead. */
bool manager_has_heir(struct manager *m);
/*
 * This node gives up its role by a request that only another leader can carry out: leadership goes
 * there first. `done` always comes, 0 also when it is the last manager. One such request at a time:
 * an earlier one is answered with -EAGAIN (manager_leave.c).
 */
void manager_give_up(struct manager *m, const struct control_request *r, control_done done,
		     void *arg);
/* The manager closes while it leaves (manager_leave.c). */
void manager_leaving_end(struct manager *m);
