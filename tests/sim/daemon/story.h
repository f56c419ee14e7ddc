/*
 * What the files of a history share: the swarm as its committed state has it, what operators and
 * clients have asked of it, and what was done to it.
 */
#pragma once

#include "model/value/token.h"
#include "sim/daemon/request.h"
#include "sim/daemon/history.h"

#define STORY_WRITES 1024
#define STORY_REQUESTS 2048

/* What a history is mostly about. */
enum mood {
	MOOD_ROLES,     /* promote and demote, one after the other and at once */
	MOOD_MEMBERS,   /* joins, leaves and removals */
	MOOD_CRASHES,   /* kills in the middle of writing files */
	MOOD_LINKS,     /* slow and broken links, snapshots */
	MOOD_CLOCKS,    /* clocks that jump, and certificates that end */
	MOOD_STALLS,    /* managers that stall, and nothing else */
	MOOD_DISASTERS, /* recoveries, restores, old copies and clones, at any time */
	MOODS
};

/* A node as the highest committed state that was seen has it. */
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
	unsigned members; /* the hosts that form the swarm; the others are spares */
	unsigned builds;  /* of the image */
	bool forks;       /* several swarms may exist, so there is no single truth */
	struct truth truth;
	void (*record)(struct sim *s); /* sim_node.c's own look after each event */
	struct ask asks[STORY_REQUESTS];
	unsigned n_requests;
	uint64_t acknowledged[STORY_WRITES]; /* when; 0: not */
	unsigned writes, n_acknowledged;
	size_t write_bytes;
	bool troubled;       /* some host, link or clock is not as it should be */
	uint64_t well_since; /* when that ended; 0: it has not yet */
	bool lost; /* a disk was, or a manager left in times of trouble: too few may be left */
	struct host *recovered;  /* its new state was not judged yet */
	bool held[STORY_WRITES]; /* what it had before */
};

extern struct story *story;

typedef bool (*host_filter)(const struct host *h);

/* truth.c */
void truth_look(struct sim *s);
const struct truth_node *truth_node(const struct truth *t, const char *id);
/* A host that is a manager by its own and by the state's word. */
bool truth_manages(const struct host *h);
unsigned truth_managers(const struct truth *t);
/* This host's daemon removes a folder: is it one that it needs? */
void truth_removal(struct host *h, const char *path);
/* "" when all is as the state says; else what is not. */
const char *truth_unrest(struct story *s);
/* For the trace: how each host stands. */
void truth_describe(struct story *s);
void truth_judge(struct story *s);

/* The id of a host's node; "" while it is in no swarm, or off. */
const char *host_node(const struct host *h);
const char *host_phase(const struct host *h);
struct host *host_any(struct story *s, host_filter fits);
bool host_is_at(const struct host *h, const char *address);
bool host_manages(const struct host *h);

/* Whether the manager that is this member of the raft group runs. */
bool member_is_up(const struct rig *r, uint64_t id);

/* operators.c: each begins with something, and returns its ask; NULL when it does not fit now. */
struct ask *request_new(struct story *s, struct host *h, enum request_kind kind);
struct ask *operator_acts(struct story *s);
struct ask *operator_join(struct story *s, struct host *h, struct host *to, bool manager);
struct ask *operator_role(struct story *s, const char *node, bool manager);
struct ask *operator_remove(struct story *s, const char *node, bool force);

/* services.c */
struct ask *services_start(struct story *s, struct host *h);
/* Loads an image, or creates, scales or updates a service. */
struct ask *services_act(struct story *s);
/* Returns "" if the tasks in `store` agree with the containers on the hosts that count. */
const char *tasks_unrest(const struct store *store, host_filter counts);

/* disasters.c */
void disasters_run(struct story *s, int steps);
void disasters_end(struct story *s);

/* lineage.c */
void lineages_start(struct story *s);
/* Notices, after each event, that a host has founded or followed another generation. */
void lineages_look(struct sim *sim);
void lineage_acknowledged(const struct host *h, unsigned write);
/* The host's state is about to be destroyed, or replaced with a copy of `original`'s. */
void lineage_host_taken(const struct host *h);
void lineage_host_copied(const struct host *h, const struct host *original);
/* The manager on `h`, which is off, has been removed. */
void lineage_node_removed(const struct host *h, const char *node);
/* Returns whether the first swarm is the only one, and has kept its quorum. */
bool lineage_is_alone(void);
/* Returns "" if no lineage with a quorum has lost its leader or an acknowledged write. */
const char *lineages_unrest(void);

/* clients.c */
bool store_has_write(const struct store *store, unsigned write);
void clients_start(struct story *s);
struct ask *client_writes(struct story *s, struct host *h);
/* All that was acknowledged by then is in this host's state, or the history has failed. */
void writes_judge(struct story *s, const struct host *h, uint64_t by);

/* recovery.c */

/* Most of those who vote by the last group in this manager's log are gone, and do not come back. */
bool voters_lost(const struct host *h);
/*
 * Nobody leads, and never will, as most of the voters were lost with their disks, or left by
 * force: an operator recovers the swarm from the manager that is furthest. False when that is not
 * so.
 */
bool recovery_begin(struct story *s);
/* A host founds its raft group anew: what the old one had committed binds nobody any more. */
void recovery_founded(struct host *h);
/* What it has made of the state. */
void recovery_judge(struct story *s, const struct host *h);

/* faults.c */
void fault_begin(struct story *s);
/* Stalls a manager for up to a minute, and returns when it runs again. */
void fault_manager_stalls(struct story *s);
void faults_end(struct story *s);
