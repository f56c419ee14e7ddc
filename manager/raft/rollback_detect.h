/*
 * Detects managers whose state was rolled back to an old copy.
 *
 * A manager that is restored from a file backup or a virtual machine snapshot has lost votes and
 * entries that it had acknowledged. It must not vote, but Raft cannot detect this.
 *
 * Each manager therefore keeps a counter on disk, and pairs each value with a random nonce
 * (`nonce`). This is its rollback mark. At the start of each stream (manager/raft/raft_link.h) it
 * sends its current mark and the previous one that it sent to that peer. Both sides store the
 * marks, so a manager that has forgotten a mark that its peer has received is an old copy.
 *
 * The counter is incremented at every start, and at most once a minute if the Raft state has
 * changed. A copy of an idle manager lacks nothing, so an idle manager writes nothing.
 *
 * The node layer owns the object and the manager uses it, both on the event loop.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/err.h"
#include "base/table/table.h"

struct world;

#define ROLLBACK_MARK_EVERY_MS 60000 /* the least time between two increments */

/* The message that managers exchange. Field numbers are on the wire and must never be reused. */
struct rollback_mark {
	uint64_t raft_id;
	uint64_t count;
	uint64_t nonce;
	uint64_t last_index; /* the sender's last log index in `term` */
	int64_t wall_ns;     /* the sender's wall clock */
	uint64_t sent_count; /* the mark previously sent to this receiver */
	uint64_t sent_nonce;
	uint64_t term; /* 0 if the log position is omitted */
	struct table_rest *rest;
};
extern const struct table rollback_mark_table;

struct rollback_marks;

/*
 * Loads the marks from the directory `dir`; a missing or damaged file counts as a first start. A
 * new `raft_id` clears the outdated flag. Increments the counter and tries to store it before
 * returning. Returns 0, or -errno if the file cannot be read.
 */
int rollback_marks_open(struct rollback_marks **ret, const char *dir, const struct world *world,
			uint64_t raft_id, struct err *e);
void rollback_marks_free(struct rollback_marks *s);
/*
 * Increments the counter and stores it, with the marks received from others, on the thread pool.
 * The new value is used only once it is on disk. A failure is logged and keeps the old value.
 */
void rollback_marks_count(struct rollback_marks *s);
/* Returns whether the last increment failed, or was skipped because a write was running. */
bool rollback_marks_count_is_owed(const struct rollback_marks *s);
/* Stores newly received marks on the thread pool. It does not increment the counter. */
void rollback_marks_save(struct rollback_marks *s);
/*
 * Fills in the mark for `node`, after recording on disk that it was sent. Returns false if that
 * cannot be recorded now. The caller adds the log position and the clock.
 */
bool rollback_marks_send(struct rollback_marks *s, const char *node, struct rollback_mark *ret);
/*
 * Checks and records the mark from another manager. Returns 0, or -ESTALE if that manager has
 * forgotten a mark that it sent earlier.
 */
int rollback_marks_check(struct rollback_marks *s, const char *node,
			 const struct rollback_mark *other, struct err *e);
/* Returns why our own state is known to be an old copy, or NULL. This survives restarts. */
const char *rollback_marks_outdated(const struct rollback_marks *s);
void rollback_marks_set_outdated(struct rollback_marks *s, const char *why);
