/*
 * Internals of the Raft node.
 *
 * This header defines struct raft_node, the formats of entries and snapshots, and the functions
 * that the node's source files share. It is private to manager/raft.
 */
#pragma once

#include <raft.h>

#include "base/limits/swarm/raft.h"
#include "manager/raft/raft_msg.h"
#include "manager/raft/raft_node.h"
#include "manager/raft/raft_size.h"
#include "manager/raft/raft_timeout.h"
#include "manager/raft/libraft.h"

/*
 * Each entry starts with an envelope: u8 version, u8 kind, u16 zero, u32 length, u64 nonce, u64
 * term. The term is included because libraft does not pass it to the state machine.
 */
#define ENVELOPE_LEN 24
#define ENVELOPE_VERSION 1
enum envelope_kind { ENVELOPE_BATCH = 1, ENVELOPE_BARRIER };

/* Each snapshot starts with a header, so none is empty: u8 version, u8 padding, 6 zero bytes. */
#define SNAPSHOT_HEAD_LEN 8
#define SNAPSHOT_HEAD_PAD 1 /* offset of the padding length in the header */
#define SNAPSHOT_VERSION 1

enum change_kind {
	CHANGE_NONE,
	CHANGE_ADD,
	CHANGE_PROMOTE,
	CHANGE_DEMOTE,
	CHANGE_REMOVE,
	CHANGE_TRANSFER,
};

struct node_proposal {
	bool busy;
	bool applied;
	uint64_t begin_ms;
	uint64_t nonce;
	uint64_t term;
	int status;
	uint64_t version;
	raft_propose_cb cb;
	void *arg;
	struct raft_apply req;
};

struct node_change {
	enum change_kind kind;
	enum change_kind then; /* the change to this node that required the transfer */
	uint64_t id;
	char node[ID_CLUSTER_LEN + 1];
	raft_change_done cb;
	void *arg;
	struct raft_change req;
	struct raft_transfer transfer;
};

/* A snapshot in progress: pinned on the event loop, encoded on the thread pool, then stored. */
struct node_take {
	bool busy;
	uint64_t begin_ms;
	void *pin;
	struct buf bytes;
	size_t expected; /* an estimate of its size, which is rather too large */
	int status;
	struct world_work work;
	unsigned trailing;
	const struct raft_snapshot *snapshot;
	struct raft_io_snapshot_put *req; /* libraft's request to us */
	raft_io_snapshot_put_cb cb;
	struct raft_io_snapshot_put put; /* our request to the storage */
};

enum install_stage {
	INSTALL_NONE,
	INSTALL_RECEIVING,
	INSTALL_PREPARING, /* being decoded on the thread pool */
	INSTALL_READY,     /* waiting for libraft to finish with another snapshot */
	INSTALL_STORING,   /* passed to libraft */
};

struct node_install {
	enum install_stage stage;
	struct raft_msg begin;
	char peer[ID_CLUSTER_LEN + 1];
	struct buf bytes;
	const void *base; /* the buffer that libraft will pass to fsm_restore() */
	void *prepared;
	int status;
	struct err err;
	struct world_work work;
	struct raft_io_snapshot_put *req;
	raft_io_snapshot_put_cb cb;
	struct raft_io_snapshot_put put;
};

/* A snapshot transfer to one member. */
struct node_transfer {
	struct raft_node *node;
	uint64_t id; /* the member's Raft ID; 0 if the slot is unused */
	char peer[ID_CLUSTER_LEN + 1];
	bool waits; /* waiting for the snapshot to be read from disk */
	struct raft_snapshot_out *out;
	uint64_t index, term;        /* of the snapshot */
	size_t len;                  /* its size, set once it is fully sent */
	uint64_t sent_ms, probed_ms; /* when it was fully sent; when the member was last probed */
	unsigned failed;             /* consecutive failures */
	uint64_t retry_ms;
};

struct node_send {
	struct node_source *source; /* the snapshot that new transfers use */
	bool reading;
	uint64_t read_index; /* index of the newest snapshot when the read began */
	struct raft_io_snapshot_get get;
	uint64_t count;
	struct node_transfer to[LIMIT_MANAGERS];
};

/* Entries that a follower knows to be committed, but has not told libraft about. */
struct node_backlog {
	uint64_t term, leader; /* the leader that said so, by its Raft ID */
	char peer[ID_CLUSTER_LEN + 1];
	uint64_t index, index_term; /* the last of the entries */
	uint64_t large_index;       /* the latest large entry that was received */
	struct world_timer timer;
};

/* See raft_timer.c. */
struct node_timer {
	struct world_timer tick;
	uint64_t due_ms;            /* of the next tick; 0 if none is scheduled */
	uint64_t active_ms;         /* when the leader last had work */
	unsigned idle_heartbeat_ms; /* the heartbeat interval while it has none */
	struct raft_timeout timeout;
	unsigned applied_ms; /* the election timeout that libraft has */
	uint64_t grace_begin_ms, grace_end_ms;
	uint64_t leader_term; /* of the last AppendEntries received */
	bool leader_resigned; /* its sender has asked for votes since */
};

struct raft_node {
	struct raft raft;  /* its members are private; see libraft.h */
	uint64_t id;       /* this member's Raft ID */
	struct raft_io io; /* what libraft sees; it delegates storage to `disk` */
	struct raft_fsm fsm;
	struct raft_io *disk;
	struct raft_tracer tracer; /* writes libraft's trace to the debug log */
	const struct world *world;
	struct raft_state_ops state;
	struct raft_node_events events;
	struct raft_transport transport;
	struct raft_node_options options;
	char node[ID_CLUSTER_LEN + 1];
	raft_io_tick_cb tick;
	raft_io_recv_cb recv;
	struct err load_err;

	unsigned inside; /* nesting depth of calls into libraft */
	bool polling;
	bool started;
	bool closing;
	unsigned jobs; /* pending on the thread pool */
	raft_io_close_cb io_closed;
	bool disk_closed;
	void (*closed)(void *arg);
	void *closed_arg;

	/* The state last reported to the manager */
	bool leader;
	uint64_t term;
	struct raft_node_counters counters;
	char leader_node[ID_CLUSTER_LEN + 1];
	char last_leader[ID_CLUSTER_LEN + 1]; /* the same, but kept while no leader is known */
	uint64_t applied;
	uint64_t members_index;
	struct raft_member members[LIMIT_MANAGERS];
	size_t member_count;

	uint64_t contact_ms;  /* when the leader was last heard from; 0 if never */
	uint64_t led_ms;      /* when this node was last the leader; 0 if never */
	uint64_t begun_ms;    /* when this node started */
	unsigned election_ms; /* the adapted election timeout */
	struct node_timer timer;
	/* The last term in which this node was the leader, and when that began. */
	uint64_t led_term, led_since_ms;
	/*
	 * Whether the state is at least as new as any that this manager served before it restarted.
	 * That holds once it has applied an entry of the current term and has reached
	 * `fresh_index`, the commit index reported by the leader of `fresh_term`.
	 */
	bool fresh;
	uint64_t fresh_term, fresh_index;
	uint64_t applied_term;  /* term of the last applied batch or barrier */
	uint64_t leader_commit; /* the commit index that the leader last reported */
	struct {
		uint64_t id, response_ms;
		unsigned kib;
	} capacity[LIMIT_MANAGERS]; /* free log space, as last reported by each member */
	/* On the leader: what was last sent to each member in `sent_term`. */
	struct node_sent {
		uint64_t id;
		uint64_t commit;
		uint64_t first; /* index of the first entry in the last message that had any */
	} sent[LIMIT_MANAGERS];
	uint64_t sent_term;
	bool entry_expected; /* see raft_node_expect_entry() */
	struct node_proposal proposal;
	struct node_change change;
	struct raft_size size;
	uint64_t interval, trailing; /* see raft_node_set_snapshots() */
	struct node_take take;
	struct node_install install;
	struct node_send send;
	struct node_backlog backlog;
	struct {
		uint64_t index, term;
	} last_snapshot; /* the last stored snapshot */
};

static inline enum raft_state node_state(const struct raft_node *n)
{
	return raft_state((struct raft *)&n->raft);
}

/* Returns a member of a configuration, or NULL. */
const struct raft_server *node_server_find(const struct raft_configuration *c, uint64_t id);

/* Bracket every call into libraft with these. The outermost node_leave() delivers the events. */
void node_enter(struct raft_node *n);
void node_leave(struct raft_node *n);

/*
 * Logs that `what` failed and exits the process, for errors that libraft cannot survive. If `why`
 * is NULL, the storage's last error message is used.
 */
void node_fatal(const struct raft_node *n, const char *what, const char *why)
	__attribute__((noreturn));

/* Returns when a member last responded, or when this node became the leader if that is later. */
uint64_t node_response_ms(const struct raft_node *n, uint64_t id);

/* raft_timer.c */
void node_timer_init(struct raft_node *n);
/* Schedules the next tick. Call it after each call into libraft. */
void node_timer_schedule(struct raft_node *n);
/* Makes an idle leader tick. libraft takes a snapshot that is due only on its next event. */
void node_timer_wake(struct raft_node *n);
/* Measures how late a message is. Call it before the message changes any state. */
void node_timer_observe(struct raft_node *n, const char *peer, const struct raft_msg *msg);

/* raft_io.c */
void node_io_init(struct raft_node *n);
void node_io_maybe_closed(struct raft_node *n);
/* Sends a message without entries to m->server_address. */
void node_send_message(struct raft_node *n, const struct raft_message *m);

/* raft_notify.c */
void node_append_sent(struct raft_node *n, const struct raft_message *m, unsigned entries);
/* Returns whether an AppendEntries starts with the same entry as the last one to that member. */
bool node_append_is_repeat(struct raft_node *n, const struct raft_message *m);
void node_notify_commit(struct raft_node *n);
/* Sends an empty AppendEntries whose previous entry is at `index` and `term`. */
void node_send_empty_append(struct raft_node *n, const struct raft_server *to, uint64_t index,
			    uint64_t term);

/* raft_backlog.c */
/* Lowers the commit index of a message that commits too much at once, and schedules the rest. */
void node_backlog_split(struct raft_node *n, const char *peer, struct raft_msg *msg);
/* Call when entries have been stored. Resumes a backlog that has waited for that. */
void node_backlog_stored(struct raft_node *n);
bool node_has_backlog(const struct raft_node *n);
void node_backlog_stop(struct raft_node *n);

/* raft_snapshot.c */
void node_fsm_init(struct raft_node *n);
int node_snapshot_put(struct raft_node *n, unsigned trailing, struct raft_io_snapshot_put *req,
		      const struct raft_snapshot *snapshot, raft_io_snapshot_put_cb cb);
int node_snapshot_receive(struct raft_node *n, const char *peer, struct raft_msg *msg,
			  struct err *e);
void node_install_maybe_deliver(struct raft_node *n);
void node_install_drop(struct raft_node *n);
void node_snapshot_maybe_take(struct raft_node *n);
/* Resets libraft's snapshot threshold to the configured number of entries. */
void node_snapshot_set_interval(struct raft_node *n);

/* raft_send.c */
int node_send_placeholder(struct raft_node *n, struct raft_io_snapshot_get *req,
			  raft_io_snapshot_get_cb cb);
void node_send_wanted(struct raft_node *n, uint64_t id);
void node_send_on_result(struct raft_node *n, uint64_t id,
			 const struct raft_append_entries_result *r);
void node_send_tick(struct raft_node *n);
void node_send_stop(struct raft_node *n);
/* Returns how many entries up to `applied` other members still need; at least 1. */
unsigned node_send_trailing(const struct raft_node *n, uint64_t applied);

/* raft_change.c */
void node_change_poll(struct raft_node *n);
void node_change_fail(struct raft_node *n, int status);
