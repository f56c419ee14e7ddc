/*
 * The replicated cluster state, in memory.
 *
 * The store holds typed, immutable, reference-counted objects, with indexes, versions and watchers.
 * It changes only through store_apply() and store_swap(), on the event loop, with data that Raft
 * has committed. Applying is deterministic: it uses no clock, randomness or I/O. The store does not
 * depend on Raft or sessions, and interprets objects only to index them.
 */
#pragma once

#include "manager/store/changes.h"
#include "manager/store/tree.h"
#include "model/swarm/cluster.h"
#include "model/swarm/registration.h"
#include "model/swarm/network.h"
#include "model/swarm/node.h"
#include "model/swarm/task.h"

struct service;
struct service_spec;
struct store;

struct store *store_new(void);
void store_free(struct store *s);

/* Returns the number of batches applied. A changed object gets it as its Version.Index. */
uint64_t store_version(const struct store *s);

/*
 * Returns the object with this ID, or NULL. Like every object that the store returns, it is valid
 * until the next change; use object_ref() to keep it longer.
 */
const struct object *store_get(const struct store *s, enum object_kind kind, const char *id);
/* Looks up an object of a kind with unique names, such as a service. Returns NULL if not found. */
const struct object *store_named(const struct store *s, enum object_kind kind, const char *name);
size_t store_count(const struct store *s, enum object_kind kind);

#define store_cluster(s) ((const struct cluster *)store_named(s, KIND_CLUSTER, "default"))
#define store_node(s, id) ((const struct node *)store_get(s, KIND_NODE, id))
/* Returns true if the node was removed from the swarm, so its certificate must be rejected. */
bool store_node_removed(const struct store *s, const char *id);
#define store_service(s, id) ((const struct service *)store_get(s, KIND_SERVICE, id))
#define store_task(s, id) ((const struct task *)store_get(s, KIND_TASK, id))
#define store_network(s, id) ((const struct network *)store_get(s, KIND_NETWORK, id))
/* Returns a version of a service's task template, or NULL if it has been deleted. */
const struct template *store_template(const struct store *s, const char *service,
				      uint64_t template_version);

/*
 * An iterator over objects. Objects are visited in ID order, except that a service's tasks are
 * ordered by (template version, ID). The store being iterated must not change, although its forks
 * may, and the key must outlive the iterator. No cleanup is needed.
 *
 * struct store_walk w;
 * for (store_walk_kind(&w, s, KIND_NODE); (node = store_walk_next(&w));)
 */
struct store_walk {
	struct tree_walk tree;
	struct store_key {
		const char *id;
		uint64_t version;
	} key;
};
void store_walk_kind(struct store_walk *w, const struct store *s, enum object_kind kind);
/* Resumes an iteration after the object with this ID, or from the start if `id` is "". */
void store_walk_kind_after(struct store_walk *w, const struct store *s, enum object_kind kind,
			   const char *id);
void store_walk_service_tasks(struct store_walk *w, const struct store *s, const char *service);
void store_walk_template_tasks(struct store_walk *w, const struct store *s, const char *service,
			       uint64_t template_version);
void store_walk_node_tasks(struct store_walk *w, const struct store *s, const char *node);
void store_walk_node_registrations(struct store_walk *w, const struct store *s, const char *node);
void store_walk_service_templates(struct store_walk *w, const struct store *s, const char *service);
/* Returns the next object, or NULL at the end. */
const void *store_walk_next(struct store_walk *w);

struct task_counts {
	size_t tasks;
	size_t wanted;   /* see task_is_wanted() */
	size_t running;  /* wanted and in state RUNNING, even if the node is down */
	size_t impaired; /* those of the running tasks that are not ready */
	size_t charged;  /* see task_is_charged() */
	size_t live;     /* see task_is_live() */
};
/* These count tasks without visiting them. The first visits each template that has tasks. */
struct task_counts store_service_counts(const struct store *s, const char *service);
struct task_counts store_template_counts(const struct store *s, const char *service,
					 uint64_t template_version);
struct task_counts store_node_counts(const struct store *s, const char *node);
#define store_service_task_count(s, service) store_service_counts(s, service).tasks
#define store_node_task_count(s, node) store_node_counts(s, node).tasks
/* An unused template can go once its service has a newer one. */
#define store_template_users(s, service, version) store_template_counts(s, service, version).tasks

/*
 * Finds an object by full ID, name (hostname for a node) or unique ID prefix. Returns -ENOENT if
 * nothing matches, and -EINVAL if `ref` is empty or ambiguous.
 */
int store_resolve(const struct store *view, enum object_kind kind, const char *ref,
		  const struct object **ret, struct err *e);
/* Returns the swarm's ingress network, or NULL. Takes time linear in the number of networks. */
const struct network *store_ingress(const struct store *s);

/* ---- Watching ---- */
struct store_watch {
	/*
	 * Called for each change, in order, after the whole batch has been applied. `old` is NULL
	 * for a create and `cur` for a delete. Both are valid until the callback returns. It must
	 * not modify the store.
	 */
	void (*changed)(void *arg, const struct object *old, const struct object *cur);
	/* Called once per batch, last. If `swapped` is set, any object may have changed. */
	void (*applied)(void *arg, uint64_t version, bool swapped);
	/* Called when a fork, pin or swap has left garbage. It should schedule store_collect(). */
	void (*garbage)(void *arg);
	void *arg;
	struct store_watch *next; /* private to the store */
};
void store_watch_add(struct store *s, struct store_watch *w);
void store_watch_remove(struct store *s, struct store_watch *w);

/* ---- Applying ---- */
enum store_verdict {
	STORE_APPLIED,
	STORE_STALE,   /* version mismatch: "update out of sequence" */
	STORE_EXISTS,  /* the ID or name is already in use */
	STORE_MISSING, /* the object to update or delete does not exist */
};
struct store_result {
	enum store_verdict verdict;
	uint64_t version; /* store version after the batch */
	size_t change;    /* index of the rejected change */
	char id[64];      /* ID of its object */
};
/*
 * Applies an encoded batch atomically. Returns 0 even if the batch is rejected; `ret` has the
 * verdict. Returns -EBADMSG if the data is corrupt, which indicates a bug or a failing disk.
 */
int store_apply(struct store *s, const void *p, size_t n, struct store_result *ret, struct err *e);
/* Like store_apply(), for a decoded batch. The store then shares the objects in `c`. */
void store_apply_changes(struct store *s, const struct changes *c, struct store_result *ret);

/*
 * Returns an O(1) copy of the store, without watchers, on which a proposal can be built. Everything
 * staged on the fork gets the version that the Raft entry will get if nothing else is applied
 * first. Free it with store_free().
 */
struct store *store_fork(const struct store *s);
/* Like store_fork(), but keeps the version, so that a builder can try changes for the same entry.
 */
struct store *store_branch(const struct store *fork);
/*
 * Applies the changes from index `from` on to a fork, atomically. Staging tasks is cheapest if they
 * are only looked up by ID afterwards, and not iterated or counted.
 */
void store_stage(struct store *fork, const struct changes *c, size_t from,
		 struct store_result *ret);
/* store_rewind() undoes what was staged since the last store_mark(), or since the fork. */
void store_mark(struct store *fork);
void store_rewind(struct store *fork);

/* Frees a bounded amount of garbage. Returns true if more remains; call it again later. */
bool store_collect(struct store *s);

/*
 * A pin is an immutable view of the store for taking a snapshot. Create it (in O(1)) and release it
 * on the event loop. It can be encoded on any thread.
 */
struct store_pin;
struct store_pin *store_pin(struct store *s);
/* Encodes a snapshot and passes it to `sink` in chunks. An error from `sink` aborts it. */
int store_pin_encode(const struct store_pin *pin, int (*sink)(void *arg, const void *p, size_t n),
		     void *arg);
void store_unpin(struct store *s, struct store_pin *pin);

/*
 * An incremental encoder for use on the event loop. It produces the same bytes as
 * store_pin_encode(), for the state at the time of store_save_new(). store_save_next() writes the
 * next chunk to `out`, which must be empty. It returns 1 if more follows, 0 with the last chunk, or
 * -EMSGSIZE.
 */
struct store_save;
struct store_save *store_save_new(const struct store *s);
int store_save_next(struct store_save *save, struct buf *out);
void store_save_free(struct store_save *save);

/* Iterates over pinned objects. The iteration may span many event-loop iterations. */
void store_pin_walk(struct store_walk *w, const struct store_pin *pin, enum object_kind kind);

/*
 * An incremental snapshot decoder. Feed it the snapshot in chunks of any size, call
 * store_load_finish(), and install the result with store_swap().
 */
struct store_load;
struct store_load *store_load_new(void);
int store_load_feed(struct store_load *l, const void *p, size_t n, struct err *e);
/* Returns -EBADMSG if the snapshot is truncated. */
int store_load_finish(struct store_load *l, struct err *e);
void store_load_free(struct store_load *l);
/* Moves the loaded state into `s` and notifies watchers once. The caller still frees `l`. */
void store_swap(struct store *s, struct store_load *l);
