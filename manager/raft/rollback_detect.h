/*
 * How far this manager and the others have come, remembered beside the raft log. An old copy of a
 * swarm folder that is put back (a backup, a snapshot of a virtual machine) has forgotten what it
 * had acknowledged, and must not vote by it; raft itself does not notice. So each manager counts
 * its starts, and its minutes while it runs, and gives each count a number of chance. It tells the
 * others at the start of each stream (manager/raft/raft_link.h), and with it what it has told them
 * before: both sides remember that, and whoever has forgotten what the other one has heard is an
 * old copy. Called by the manager; main keeps it open, on the loop thread.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/err.h"
#include "base/table/table.h"

struct world;

#define STANDING_EVERY_MS 60000 /* a copy that is older than this is noticed */

/* What a manager says of itself. Travels between managers: numbers are never reused. */
struct standing {
	uint64_t raft_id;
	uint64_t count;
	uint64_t chance;
	uint64_t last_index; /* of its raft log in `term` */
	int64_t wall_ns;     /* its clock at that moment */
	uint64_t told_count; /* what it has told this manager before */
	uint64_t told_chance;
	uint64_t term; /* 0: its log is not told */
	struct table_rest *rest;
};
extern const struct table standing_table;

struct standings;

/*
 * From the file in the folder `dir`; a member without one is at its first start, as is one that has
 * become another member. Counts this start, on the disk, before it returns. 0 or -errno when the
 * file cannot be read.
 */
int standings_open(struct standings **ret, const char *dir, const struct world *world,
		   uint64_t raft_id, struct err *e);
void standings_free(struct standings *s);
/*
 * Counts on, once the pool has stored it, and with it what others have said. Where that fails the
 * last count stays, with a word in the log.
 */
void standings_count(struct standings *s);
/*
 * What `node` is to be told, which is remembered first: false when that cannot be stored. The log's
 * index and the clock are the caller's to add.
 */
bool standings_tell(struct standings *s, const char *node, struct standing *ret);
/*
 * Another manager has said where it stands: 0, and it is remembered; -ESTALE with the reason when
 * it does not know any more what it has told before.
 */
int standings_judge(struct standings *s, const char *node, const struct standing *other,
		    struct err *e);
/* Why this manager's own state is known to be an old copy, also after a restart; NULL: it is not.
 */
const char *standings_outdated(const struct standings *s);
void standings_set_outdated(struct standings *s, const char *why);
