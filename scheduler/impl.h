/*
 * Private definitions of the scheduler.
 *
 * It keeps resource totals for each node, and per-node task counts and failures for each service.
 */
#pragma once

#include "base/hash.h"
#include "model/host/task_rights.h"
#include "scheduler/constraint.h"
#include "scheduler/scheduler.h"

struct sched_port {
	uint32_t key;  /* protocol and port number */
	uint32_t uses; /* above 1 only while an inconsistent store is being repaired */
};

struct sched_node {
	const struct node *n; /* NULL if unknown or removed; tasks may still hold resources */
	uint64_t serial;      /* never reused; the last tie-breaker */
	uint64_t hash;        /* hash of the ID, for breaking ties */
	uint32_t index;       /* index into scheduler.nodes and the scratch arrays */
	uint32_t active;      /* tasks that should be running here */
	uint32_t held;        /* tasks that hold resources here */
	bool ready;           /* accepts new tasks */
	int64_t cpus;         /* unreserved nano-CPUs; negative if overcommitted */
	int64_t memory;       /* unreserved bytes; negative if overcommitted */
	int64_t reserved_cpus, reserved_memory;
	struct generics generic_held; /* generic resources assigned to tasks */
	struct generics generic_free; /* generic resources still available */
	struct sched_port *ports;
	size_t n_ports;
	struct sched_node *next_in_bucket; /* see struct sched_loads */
	UT_hash_handle hh;
	char id[];
};

/* The number of a service's active tasks on one node. */
struct sched_count {
	struct sched_node *node;
	uint32_t active;
};

struct sched_failures {
	struct sched_node *node;
	uint64_t template_version;
	int64_t at[SCHED_FAILURES]; /* times of the latest failures, unordered */
	uint32_t n;
};

struct sched_service {
	char *id;
	struct sched_count *counts; /* a hash table, whose unused entries are zero */
	size_t n_counts, cap_counts;
	struct sched_failures *failures;
	size_t n_failures;
	UT_hash_handle hh;
};

struct sched_placed {
	struct sched_node *node;
	struct sched_group group;
	struct generics *given; /* owns group.given; may be NULL */
	struct {
		size_t fitting;       /* number of eligible nodes */
		uint32_t same, total; /* the node's prior task counts: of this service, overall */
		bool failing;
		bool shortlisted; /* more nodes may be eligible */
	} why;
};

/* The known nodes by task count; see shortlist.c. It is built on demand, and otherwise zero. */
struct sched_loads {
	struct sched_bucket {
		struct sched_node *first;
		bool stale;
	} * buckets;
	size_t n;
	uint32_t *lowest; /* a binary tree: the root is at 1, and bucket i at n + i */
	uint32_t *stale;  /* the buckets whose entry in `lowest` may be outdated */
	size_t n_stale;
};

struct scheduler {
	struct sched_node *by_id;
	struct sched_node **nodes; /* by index; unused entries are NULL */
	size_t n_nodes, cap_nodes;
	size_t n_known; /* nodes whose `n` is set */
	struct sched_loads loads;
	bool no_shortlists;  /* for tests, which compare the results */
	size_t work;         /* see scheduler_work() */
	const char *refusal; /* see scheduler_refusal() */
	uint64_t serial;
	struct sched_service *services;
	bool (*is_absent)(void *arg, const char *node); /* see scheduler_absence_set() */
	void *is_absent_arg;
	struct sched_service *recent; /* the last to get a task, and probably the next; or NULL */
	struct sched_placed *placed;  /* tentative placements, undone by scheduler_rollback() */
	size_t n_placed, cap_placed;
	size_t last_placed; /* index in `placed` of the latest call's first placement */
	void *scratch;      /* reused by each placement */
	size_t scratch_size;
};

/* A group's requirements, parsed once per placement. */
struct sched_needs {
	int64_t cpus;
	int64_t memory;
	uint32_t max_replicas; /* per node; 0 means no limit */
	bool has_ports;
	bool userns;
	bool has_peers;                 /* the swarm has more than one node */
	bool nothing_fits;              /* the constraints or task rights cannot be parsed */
	const struct generics *generic; /* may be NULL */
	struct task_rights rights;
	const struct sched_group *g;
	struct constraints constraints;
	struct constraints quota_constraints;
	bool avoids_itself;
	struct sched_affinity {
		const struct sched_service *service; /* NULL if it has no tasks */
		bool itself;                         /* it is the group's own service */
		bool blocks;                         /* the rule has rejected a node */
	} * affinity;                                /* one for each of the group's rules */
};

/* The filters, in evaluation order. The first to reject a node is reported as the reason. */
enum sched_filter {
	FILTER_READY,
	FILTER_DISK,
	FILTER_ENCRYPTION,
	FILTER_TUNNELS,
	FILTER_RESOURCES,
	FILTER_PLUGIN,
	FILTER_PRIVILEGED,
	FILTER_DEVICE,
	FILTER_CONSTRAINT,
	FILTER_QUOTA,
	FILTER_PLATFORM,
	FILTER_VERSION,
	FILTER_USERNS,
	FILTER_VOLUME,
	FILTER_PORT,
	FILTER_REPLICAS,
	FILTER_AFFINITY,
	FILTER_MAX,
	FILTER_NONE = FILTER_MAX,
};

/* A node's sort key for one task. place.c describes the order. */
struct sched_rank {
	bool failing;
	uint32_t same;  /* the service's tasks on the node */
	uint32_t total; /* all tasks on the node */
	uint64_t tie;
	struct sched_node *node;
};

void sched_needs_init(struct sched_needs *ret, const struct scheduler *s,
		      const struct sched_group *g);
void sched_needs_done(struct sched_needs *n);
/*
 * Returns the first filter that rejects the node, or FILTER_NONE. `same` is the number of the
 * service's tasks on it.
 */
enum sched_filter sched_filter_node(const struct sched_needs *needs, const struct sched_node *node,
				    uint32_t same);
/* Returns true if the node should get tasks only if no other fits. */
bool sched_is_last_resort(const struct scheduler *s, const struct sched_node *node);
/* Returns true if the node has a task that a rule has placed beside those of the group. */
bool sched_is_needed_on(const struct sched_needs *needs, const struct sched_node *node);
/* Rechecks only the filters whose result can change while a group is being placed. */
bool sched_still_fits(const struct sched_needs *needs, const struct sched_node *node,
		      uint32_t same);
/*
 * Appends the "no suitable node" message, given how many nodes each filter rejected. Returns the
 * reason code of the last of these filters, whose nodes came closest to fitting.
 */
const char *sched_explain(const struct sched_needs *needs, const uint32_t refused[FILTER_MAX],
			  struct buf *why);

uint64_t sched_hash(const char *text);
uint64_t sched_mix(uint64_t x);
/* Returns the value that breaks ties between nodes in a placement with this seed. */
uint64_t sched_tie(const struct scheduler *s, const struct sched_node *node, uint64_t seed);
/* Notes that the node's task count or readiness has changed. */
void sched_loads_touch(struct sched_loads *l, const struct sched_node *node);
void sched_loads_done(struct sched_loads *l);

/* Returns the number of the service's active tasks on the node. `service` may be NULL. */
uint32_t sched_count_of(const struct sched_service *service, const struct sched_node *node);
void sched_count_add(struct sched_service *service, struct sched_node *node);
void sched_count_remove(struct sched_service *service, const struct sched_node *node);

/* Sifts entry `i` down in a heap of `n` entries. */
void sched_heap_sink(struct sched_rank *heap, size_t n, size_t i);
/* Returns true if the template failed SCHED_FAILURES times on the node within the window. */
bool sched_is_failing(const struct sched_failures *f, uint64_t template_version, int64_t now_ns);
/* Returns a key for the port, or 0 if it does not occupy a fixed host port. */
uint32_t sched_port_key(const struct port_config *p);
struct sched_service *sched_service_find(const struct scheduler *s, const char *id);
struct sched_node *sched_node_find(const struct scheduler *s, const char *id);
/* Like scheduler_hold(), for a node that has already been looked up. */
void sched_hold_on(struct scheduler *s, const struct sched_group *g, struct sched_node *node,
		   bool active);
