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

#define ROLLBACK_MARK_EVERY_MS 60000 /* a copy that is older than this is noticed */

/* What a manager says of itself. Travels between managers: numbers are never reused. */
struct rollback_mark {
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
extern const struct table rollback_mark_table;

struct rollback_marks;

/*
 * From the file in the folder `dir`; a member without one is at its first start, as is one that has
 * become another member. Counts this start, on the disk, before it returns. 0 or -errno when the
 * file cannot be read.
 */
int rollback_marks_open(struct rollback_marks **ret, const char *dir, const struct world *world,
			uint64_t raft_id, struct err *e);
void rollback_marks_free(struct rollback_marks *s);
/*
 * Counts on, once the pool has stored it, and with it what others have said. Where that fails the
 * last count stays, with a word in the log.
 */
void rollback_marks_count(struct rollback_marks *s);
/*
 * What `node` is to be told, which is remembered first: false when that cannot be stored. The log's
 * index and the clock are the caller's to add.
 */
bool rollback_marks_send(struct rollback_marks *s, const char *node, struct rollback_mark *ret);
/*
 * Another manager has said where it stands: 0, and it is remembered; -ESTALE with the reason when
 * it does not know any more what it has told before.
 */
int rollback_marks_check(struct rollback_marks *s, const char *node,
			 const struct rollback_mark *other, struct err *e);
/* Why this manager's own state is known to be an old copy, also after a restart; NULL: it is not.
 */
const char *rollback_marks_outdated(const struct rollback_marks *s);
void rollback_marks_set_outdated(struct rollback_marks *s, const char *why);
