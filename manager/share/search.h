/*
 * One image that nodes want: who has it, who wants it, and what each of them is to do. Pure.
 * tracker.c keeps searches up to date; search.c decides.
 */
#pragma once

#include "manager/store/idset.h"
#include "model/share.h"

/* A node's place among all that want any image. Bytes that still arrive flow only to higher ranks.
 */
struct rank {
	UT_hash_handle hh;
	uint64_t value;
	unsigned wants;
	char node[];
};

/* A node that has the image, or wants it. */
struct party {
	UT_hash_handle hh; /* by said.node */
	struct share_report said;
	bool manager;
	uint64_t heard_ms;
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
	struct party *parties;
	unsigned wanting;
	unsigned failures;    /* of nodes that were sent to the registry */
	struct idset awaited; /* nodes that have not answered the LOOK */
	uint64_t looked_ms;
	bool changed; /* since the last decision */
};

struct party *search_party(const struct search *s, const char *node);
/* Whether it has somebody whose image is as good as any that a later answer could name. */
bool search_has_holder(const struct search *s);
/*
 * Gives parties that wait their `kind` and `sources`, in the order of their ranks, and calls
 * `decided` for each. Stops after `max` of them; returns how many they were.
 */
unsigned search_decide(struct search *s, unsigned max,
		       void (*decided)(void *arg, const struct search *s, const struct party *p),
		       void *arg);
