/*
 * The report of a swarm recovery.
 *
 * When a swarm is recovered from a single manager, the report says what is kept, how recent it is
 * and what may be lost. The API returns it, and `shoal swarm recover` prints it.
 */
#pragma once

#include "model/value/generation.h"

/* A manager that the recovery removes. */
struct recovery_manager {
	char *id;
	char *hostname;
	char *addr;
	bool reachable; /* it is responding, and may have newer state than this one */
};
extern const struct table recovery_manager_table;

struct recovery_count {
	uint64_t services;
	uint64_t tasks;
	uint64_t nodes;
	uint64_t networks;
	uint64_t secrets;
	uint64_t configs;
	struct table_rest *rest;
};
extern const struct table recovery_count_table;

/* A change that the running swarm has and the recovered state lacks. */
struct recovery_loss {
	char *kind; /* service, network, secret, config, node or swarm */
	char *id;
	char *name;
	char *change; /* created, changed or removed */
};
extern const struct table recovery_loss_table;

struct recovery_report {
	char *node;                   /* this node's ID */
	struct generation generation; /* the generation of the recovered swarm */
	struct recovery_count kept;
	uint64_t last_index; /* the index of the last log entry */
	int64_t last_change; /* the time of the latest change that this manager knows of */
	bool running;        /* the manager is running; `led` to `open` are known only then */
	bool led;            /* it is the leader, or was when it lost quorum */
	char *leader;        /* the leader's hostname, if the swarm still has one */
	/* time since the last contact with a leader; NULL if none since startup */
	int64_t *silent_ms;
	uint64_t *open; /* entries not known to be committed, which are kept */
	char *damage;   /* which part of the log is unreadable, or NULL */
	char *log_kept; /* where the old log was archived */
	LIST_OF(struct recovery_manager) given_up;
	bool copy;      /* the state is a copy, so the nodes of the original swarm are not called */
	char *compared; /* the leader of the running swarm that `lost` refers to, or NULL */
	LIST_OF(struct recovery_loss) lost;
	bool auto_lock; /* the state has an unlock key, which its managers need after a restart */
	struct strs tokens; /* the names of the state's API tokens */
	/* Of the running nodes that a take-over has queried: */
	uint64_t accepting;    /* how many trust the state's root certificate */
	struct strs rejecting; /* the hostnames of those that do not */
};
extern const struct table recovery_report_table;
