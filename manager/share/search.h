/*
 * One image that nodes want: who has it, who wants it, and what each of them is to do. Pure.
 * tracker.c keeps searches up to date; search.c decides.
 */
#pragma once

#include "manager/store/idset.h"
#include "model/wire/share.h"

/* A node's place among all that want any image. Bytes that still arrive flow only to higher ranks.
 */
struct rank {
	UT_hash_handle hh;
	uint64_t value;
	unsigned wants;
	char node[];
};

/* A node that has the image, or wants it. */
struct peer {
	UT_hash_handle hh; /* by said.node */
	struct share_report said;
	bool manager;
	uint64_t came_ms, heard_ms;
	struct rank *rank; /* NULL: it has all of the image */
	enum share_kind kind;
	struct strs sources; /* with SHARE_TAKE */
	char *id;            /* with it, for a tag: the image that was chosen */
	unsigned load;       /* what it sends; counted anew by search_decide() */
};

struct search {
	UT_hash_handle hh;
	char *key;
	struct share_name name;
	struct peer *peers;
	unsigned wanting;
	unsigned failures;            /* of nodes that were sent to the registry */
	struct idset awaited;         /* nodes that have not answered the LOOK */
	uint64_t looked_ms, asked_ms; /* when that was first sent, and last */
	uint64_t fresh_ms; /* for how long its answers are good for nodes that come later */
	int64_t newest_ns; /* of the holders' images */
	bool changed;      /* since the last decision */
};

struct peer *search_peer(const struct search *s, const char *node);
/* Whether a node is known that has all of the image. */
bool search_has_holder(const struct search *s);
/* Whether `giver` has something, and cannot come to wait for `taker`. */
bool peer_may_give(const struct peer *seeder, const struct peer *downloader);
/*
 * Gives parties that wait, and came before that time, their `kind` and `sources`, in the order of
 * their ranks, and calls `decided` for each. Stops after `max` of them; returns how many they were.
 */
unsigned search_decide(struct search *s, uint64_t before_ms, unsigned max,
		       void (*decided)(void *arg, const struct search *s, const struct peer *p),
		       void *arg);
