/*
 * A search: the distribution state of one image.
 *
 * It records which nodes have the image, which are downloading it, and each node's orders. A seeder
 * is a node that others can download from, even if its own download is incomplete. tracker.c keeps
 * searches up to date, and search.c makes the decisions.
 */
#pragma once

#include "manager/store/idset.h"
#include "model/wire/share.h"

/*
 * A node's order among the downloaders of all images. Incomplete images flow only to higher ranks,
 * which prevents deadlock.
 */
struct rank {
	UT_hash_handle hh;
	uint64_t value;
	unsigned wants;
	char node[];
};

/* A node that has the image or needs it. */
struct peer {
	UT_hash_handle hh; /* keyed by report.node */
	struct share_report report;
	bool manager;
	uint64_t arrived_ms, reported_ms;
	struct rank *rank; /* NULL if it has the complete image */
	enum share_kind kind;
	struct strs sources; /* for SHARE_TAKE */
	char *id;            /* for SHARE_TAKE of a tag: the chosen image ID */
	unsigned load;       /* upload load, recomputed by search_decide() */
};

struct search {
	UT_hash_handle hh;
	char *key;
	struct share_name name;
	struct peer *peers;
	unsigned wanting;
	unsigned failures;             /* failed pulls from the registry */
	struct idset awaited;          /* nodes that have not responded to SHARE_LOOKUP */
	uint64_t lookup_ms, resent_ms; /* when the lookup was first and last sent */
	uint64_t fresh_ms; /* how long the lookup's results stay valid for later downloaders */
	int64_t newest_ns; /* creation time of the newest image that a node has */
	bool changed;      /* changed since the last decision */
};

/* Returns the node's entry, or NULL. */
struct peer *search_peer(const struct search *s, const char *node);
/* Returns true if some node is known to have the complete image. */
bool search_has_holder(const struct search *s);
/* Returns true if `seeder` has data to offer and can never end up waiting for `downloader`. */
bool peer_may_give(const struct peer *seeder, const struct peer *downloader);
/*
 * Assigns `kind` and `sources` to the waiting peers that arrived before `before_ms`, in rank order,
 * and calls `decided` for each. Returns the number of decisions, at most `max`.
 */
unsigned search_decide(struct search *s, uint64_t before_ms, unsigned max,
		       void (*decided)(void *arg, const struct search *s, const struct peer *p),
		       void *arg);
