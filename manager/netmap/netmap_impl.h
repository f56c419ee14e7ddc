/*
 * What the files of the network tables share. Included by manager/netmap/netmap*.c alone.
 */
#pragma once

#include "base/hash.h"
#include "base/limits/ids.h"
#include "manager/netmap/netmap.h"
#include "manager/world/world.h"

/* Never changed once it is in a table: it is replaced. So the pool may read what is held. */
struct entry {
	unsigned refs; /* the loop's alone */
	struct session_peer peer;
	uint64_t changed;  /* version of the ring's item about it, */
	size_t at;         /* which is here, unless that is another's by now */
	UT_hash_handle hh; /* the loop's alone, too */
};

struct ring_item {
	uint64_t version;
	char task[ID_CLUSTER_LEN + 1];
	bool outdated; /* a later one is about the same task */
};

/* All of a table at one version, encoded once for all that need it. */
struct whole {
	uint64_t version;
	LIST_OF(struct frame *) frames; /* the table; none when only the digest was wanted */
	struct frame *digest;
	bool used; /* since the last netmap_tidy() */
};

struct net {
	char id[ID_CLUSTER_LEN + 1];
	uint64_t version;
	uint64_t floor; /* changes after this version are all in the ring */
	struct entry *entries;
	struct ring_item *ring;
	size_t first, count, capacity;
	uint64_t cached_from; /* `cached` leads from here to `version` */
	struct frame *cached;
	struct whole *whole;   /* the last one made; may be older than `version` */
	struct making *making; /* the next one */
	UT_hash_handle hh;
};

struct netmap {
	struct store *store;
	const struct world *world; /* NULL: everything is done at once */
	struct net *nets;
	uint64_t changes;
	size_t mesh_frontends; /* services in the mesh's table */
	void (*ready)(void *arg);
	void *arg;
	/* While all is derived anew, piece by piece: from what the store was when that began. */
	struct store_pin *pin;
	struct store_walk walk;
	enum object_kind walked;
	struct world_timer next;
};

#define RING 4096     /* changes of one network that are remembered */
#define RING_MIN 4    /* slots that a ring starts with; it doubles up to RING */
#define RING_NEAR 512 /* changes that go as a difference */

/* How many changes of the ring are later than this version; not counted beyond RING_NEAR. */
size_t ring_since(const struct net *n, uint64_t version);
void entry_unref(struct entry *e);
/* Adds or replaces an entry, and takes what `peer` holds. The same again is no change. */
void netmap_put(struct netmap *m, const char *network, struct session_peer *peer);
void netmap_remove(struct netmap *m, const char *network, const char *key);
bool netmap_has(const struct netmap *m, const char *network, const char *key);
/* The whole table, of a network that is gone. */
void netmap_drop(struct netmap *m, const char *network);
/* Adds the names that a task has in one network beside its service's and its own. */
void netmap_names(const struct task *t, const struct template *tpl, const struct node *node,
		  const struct attachment *a, struct strs *ret);

/*
 * The whole table, or at least its digest, as it is now: at once when it is small; else NULL, and
 * `ready` comes once it was made on the pool.
 */
struct whole *whole_get(struct netmap *m, struct net *n, bool frames);
/* Its last one, of whatever version, and what is being made. */
void whole_drop(struct net *n);
