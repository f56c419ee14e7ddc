/*
 * The state that the files of a history share.
 *
 * It holds the swarm's latest committed state (the "truth"), the requests of operators and clients,
 * and the current faults.
 */
#pragma once

#include "model/value/token.h"
#include "sim/daemon/request.h"
#include "sim/daemon/history.h"

#define STORY_WRITES 1024
#define STORY_REQUESTS 2048

/* The kind of history: what it concentrates on. */
enum mood {
	MOOD_ROLES,     /* promotions and demotions, sequential and concurrent */
	MOOD_MEMBERS,   /* joins, leaves and removals */
	MOOD_CRASHES,   /* kills in the middle of writing files */
	MOOD_LINKS,     /* slow and broken links, snapshots */
	MOOD_CLOCKS,    /* clock jumps and expiring certificates */
	MOOD_STALLS,    /* only stalled and overloaded managers */
	MOOD_KEYS,      /* only autolock, root rotations and restarts of daemons */
	MOOD_STORAGE,   /* only slow and dead mounts, and unwritable disks of workers */
	MOOD_DISASTERS, /* recoveries, restores, old copies and clones, at any time */
	MOODS
};

/* A node in the latest committed state that was observed. */
struct truth_node {
	char id[ID_CLUSTER_LEN + 1];
	bool manager, ready;
	uint64_t raft_id;
};

struct truth {
	uint64_t version;
	struct truth_node nodes[64];
	unsigned n_nodes;
	char worker_token[TOKEN_TEXT_LEN + 1], manager_token[TOKEN_TEXT_LEN + 1];
};

struct story {
	struct rig *rig;
	enum mood mood;
	unsigned members;  /* the hosts that form the swarm; the others are spares */
	unsigned managers; /* how many of them are managers; 0 leaves that to the mood */
	unsigned builds;   /* number of image builds so far */
	bool keys;         /* operators also use autolock and rotate the root */
	bool external;     /* they also use external CAs */
	bool forks;        /* several swarms may exist, so there is no single truth */
	struct truth truth;
	void (*record)(struct sim *s); /* sim_node.c's checks after each event */
	struct ask asks[STORY_REQUESTS];
	unsigned n_requests;
	uint64_t acknowledged[STORY_WRITES]; /* by write: when, or 0 if never */
	unsigned writes, n_acknowledged;
	size_t write_bytes;
	bool troubled;       /* some host, link or clock is faulty */
	uint64_t well_since; /* when the faults were repaired, or 0 */
	/* the quorum may be lost: a disk was destroyed, or a manager left during faults */
	bool lost;
	struct host *recovered;  /* a recovered host whose state is still to be checked */
	bool held[STORY_WRITES]; /* the writes that it had before the recovery */
};

extern struct story *story;

typedef bool (*host_filter)(const struct host *h);

/* ---- truth.c ---- */
void truth_look(struct sim *s);
const struct truth_node *truth_node(const struct truth *t, const char *id);
/* Returns true if both the host and the committed state say that it is a manager. */
bool truth_manages(const struct host *h);
unsigned truth_managers(const struct truth *t);
/* Fails the history if `path`, which the daemon is removing, is a Raft log that it needs. */
void truth_removal(struct host *h, const char *path);
/* Returns "" if all hosts agree with the committed state, or else what differs. */
const char *truth_unrest(struct story *s);
/* Writes the state of each host to the trace. */
void truth_describe(struct story *s);
void truth_judge(struct story *s);
/* Returns false for a node that knows no manager any more. */
bool host_is_reached(const struct host *h);

/* Returns the host's node ID, or "" if it is down or not in a swarm. */
const char *host_node(const struct host *h);
const char *host_phase(const struct host *h);
struct host *host_any(struct story *s, host_filter fits);
bool host_is_at(const struct host *h, const char *address);
bool host_manages(const struct host *h);

/* Returns true if the manager with this Raft ID is running. */
bool member_is_up(const struct rig *r, uint64_t id);

/* ---- operators.c: each function returns its request, or NULL if it is not possible now ---- */
struct ask *request_new(struct story *s, struct host *h, enum request_kind kind);
struct ask *operator_acts(struct story *s);
struct ask *operator_join(struct story *s, struct host *h, struct host *to, bool manager);
struct ask *operator_role(struct story *s, const char *node, bool manager);
struct ask *operator_remove(struct story *s, const char *node, bool force);
struct ask *operator_remove_at(struct story *s, struct host *h, const char *node, bool force);

/* ---- services.c ---- */
struct ask *services_start(struct story *s, struct host *h);
/* Loads an image, or creates, scales or updates a service. */
struct ask *services_act(struct story *s);
/* Replaces the tasks of the service through the manager `h`, or creates it. */
struct ask *service_redeploy(struct story *s, struct host *h, const char *name);
/* Returns "" if the tasks in `store` match the containers on the hosts that `counts` selects. */
const char *tasks_unrest(const struct store *store, host_filter counts);

/* ---- orders.c ---- */
/* Notes, after each event of the host, whether it is leaving the swarm. */
void orders_look(const struct host *h);
/* Fail the history if the worker has no reason to remove or to stop the container. */
void orders_check_removal(struct host *h, const struct sim_container *c);
void orders_check_stop(struct host *h, const struct sim_container *c);
/* Returns whether a leader has given the task a final status. */
bool orders_have_ended(const char *task);
/* Returns "" if `store` shows the crash of each container on the host. */
const char *crashes_unrest(const struct store *store, const struct host *h);

/* ---- storage.c ---- */
void storage_run(struct story *s, int steps);
/* Fails the history if another container of the slot still has its volumes. */
void storage_check_start(const struct host *h, const struct sim_container *c);

/* ---- autolock.c ---- */
/* Takes the unlock key, if any, from the host that has created the swarm. */
void autolock_start(const struct host *first);
/* Turns autolock on or off, or rotates the key, through the manager `h`. */
struct ask *autolock_change(struct story *s, struct host *h);
/* Called when a daemon has started, before it changes a file, and after each event of a manager. */
void autolock_started(struct host *h);
void autolock_writes(const struct host *h);
void autolock_look(const struct host *h);
/* Returns "" if the files of this member of `c` are locked as its role requires. */
const char *autolock_unrest(const struct host *h, const struct cluster *c);

/* ---- rotation.c ---- */
/* Changes autolock, or starts or cancels a root rotation. May return NULL in any case. */
struct ask *keys_act(struct story *s);
/* Fills in the settings that an operator requests for `c`. Returns the request's name, or NULL. */
typedef const char *(*ca_choice)(const struct cluster *c, struct ca_settings *ret);
/* Changes the swarm's CA through the manager `h`. */
void rotation_request(struct host *h, ca_choice choose);
/*
 * Supplies the root's key if all managers' certificates have expired and only an external CA has
 * it. During a rotation, removes a node of the leader's swarm that is on no host that `counts`.
 */
void rotation_unblock(struct story *s, struct host *leader, host_filter counts);
/* Returns true if root rotations have left two nodes without mutual trust. */
bool rotation_separates(const struct host *a, const struct host *b);

/* ---- external.c ---- */
/* Choices for rotation_request(): a new external root, the issuer's key, or any change. */
const char *external_rotate(const struct cluster *c, struct ca_settings *ret);
const char *external_supply(const struct cluster *c, struct ca_settings *ret);
const char *external_change(const struct cluster *c, struct ca_settings *ret);
/* Returns true if only an external CA can sign, and no manager has a valid certificate for it. */
bool external_locks_out(const struct cluster *c);
/* Checks the root keys in the host's state, after each event. Accepts NULL. */
void external_look(const struct host *h);

/* ---- disasters.c ---- */
void disasters_run(struct story *s, int steps);
void disasters_end(struct story *s);

/* ---- lineage.c ---- */
void lineages_start(struct story *s);
/* Detects, after each event, whether a host has founded or followed another generation. */
void lineages_look(struct sim *sim);
/* A write belongs to the lineage that it was sent to, even if the host follows another by now. */
void lineage_write_sent(const struct host *h, unsigned write);
void lineage_acknowledged(unsigned write);
/* Record that the host's state is about to be destroyed, or replaced by a copy of `original`'s. */
void lineage_host_taken(const struct host *h);
void lineage_host_copied(const struct host *h, const struct host *original);
/* Records that the manager on `h`, which is down, has been removed. */
void lineage_node_removed(const struct host *h, const char *node);
/* Returns whether the first swarm is the only one, and has kept its quorum. */
bool lineage_is_alone(void);
/* Returns "" if no lineage with a quorum has lost its leader or an acknowledged write. */
const char *lineages_unrest(void);

/* ---- clients.c ---- */
bool store_has_write(const struct store *store, unsigned write);
void clients_start(struct story *s);
struct ask *client_writes(struct story *s, struct host *h);
/* Fails the history unless the host has all writes that were acknowledged by the time `by`. */
void writes_judge(struct story *s, const struct host *h, uint64_t by);

/* ---- recovery.c ---- */

/* Returns true if no majority of the voters in this manager's latest configuration is running. */
bool voters_lost(const struct host *h);
/*
 * If destroyed disks or forced leaves have cost the swarm its quorum, starts a recovery on the
 * manager with the longest log and returns true.
 */
bool recovery_begin(struct story *s);
/* Records that a host has founded a new Raft group, which the old group's commits do not bind. */
void recovery_founded(struct host *h);
/* Checks that the recovered state has all acknowledged writes that the host had before. */
void recovery_judge(struct story *s, const struct host *h);

/* ---- faults.c ---- */
void fault_begin(struct story *s);
/* Cuts or repairs all links of the host. */
void host_isolate(struct story *s, struct host *h, bool cut);
/* Stalls a manager for up to a minute, and returns when it runs again. */
void fault_manager_stalls(struct story *s);
/* Makes the mounts of service s0 on the host slow or dead, until `mount_ms` is reset. */
void fault_mounts(struct story *s, struct host *h);
void faults_end(struct story *s);

/* ---- overload.c ---- */
/* Makes one or all managers slow or crowded, may restart one, and returns when that is over. */
void fault_managers_overloaded(struct story *s);
