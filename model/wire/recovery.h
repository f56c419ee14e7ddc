/*
 * What a manager finds when its swarm is recovered from it alone: what is kept, from when,
 * and what may be missing. Answered by the API, shown by `shoal swarm recover`.
 */
#pragma once

#include "model/value/generation.h"

/* A manager that does not come along. */
struct recovery_manager {
	char *id;
	char *hostname;
	char *addr;
	bool reachable; /* it answers now: it may know more than this one */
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
	char *node;                   /* this one */
	struct generation generation; /* that the recovered swarm has */
	struct recovery_count kept;
	uint64_t last_index; /* of the last entry of the log */
	int64_t last_change; /* when something was changed last, as far as this manager knows */
	bool running;        /* it runs; what follows is known only then */
	bool led;            /* it leads, or led when it lost the others */
	char *leader;        /* the leader's hostname, while there is one: the swarm works */
	int64_t *silent_ms;  /* since a leader was heard last; absent: never since its start */
	uint64_t *open;      /* entries that were not known to be committed: they are kept */
	char *damage;        /* what of the log cannot be read; absent: nothing */
	char *log_kept;      /* where the old log was put aside */
	LIST_OF(struct recovery_manager) given_up;
	bool copy;      /* the state is a copy, so the nodes of the original swarm are not called */
	char *compared; /* the leader of the running swarm that `lost` refers to; absent: none */
	LIST_OF(struct recovery_loss) lost;
};
extern const struct table recovery_report_table;
