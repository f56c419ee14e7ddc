/*
 * Tracks the size of the Raft log in bytes.
 *
 * libraft counts entries, but our limits are in bytes. A mark records the cumulative size at an
 * index. There is one mark per `step` bytes of log, so the marks take only a few kilobytes.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#define RAFT_SIZE_STEP (64u << 10) /* default number of bytes between marks */
/* libraft's approximate memory overhead per entry. */
#define RAFT_SIZE_ENTRY 128

struct raft_size_mark {
	uint64_t index; /* the last entry included in `bytes` */
	uint64_t bytes; /* cumulative size up to that entry */
};

struct raft_size {
	struct raft_size_mark *marks;
	size_t count, cap;
	uint64_t step;  /* 0 selects RAFT_SIZE_STEP */
	uint64_t start; /* first index of the log */
	uint64_t start_bytes;
	uint64_t last;           /* last index */
	uint64_t bytes;          /* cumulative size at `last` */
	uint64_t snapshot;       /* cumulative size at the last snapshot's index */
	uint64_t snapshot_bytes; /* size of the last snapshot itself */
};

/* Resets to an empty log whose first index will be `start`. */
void raft_size_reset(struct raft_size *s, uint64_t start);
void raft_size_done(struct raft_size *s);
/* Records an entry of `len` bytes at index s->last + 1. */
void raft_size_add(struct raft_size *s, size_t len);
/* Records that the entries from `index` on were removed. */
void raft_size_truncate(struct raft_size *s, uint64_t index);
/* Records a snapshot at `index`. raft_size_since() counts from there. */
void raft_size_snapshot(struct raft_size *s, uint64_t index);
/* Returns the bytes appended since the last snapshot. */
uint64_t raft_size_since(const struct raft_size *s);
/* Returns the bytes between the last snapshot and `index`, rounded to a mark. */
uint64_t raft_size_until(const struct raft_size *s, uint64_t index);
/* Returns the last index such that the entries after `index` fit in `bytes`, rounded to a mark. */
uint64_t raft_size_reach(const struct raft_size *s, uint64_t index, uint64_t bytes);
/* Returns how many entries ending at `index` fit in `bytes`, rounded to a mark; at least 1. */
unsigned raft_size_trailing(const struct raft_size *s, uint64_t index, uint64_t bytes);
/* Records that the entries up to and including `index` were compacted away. */
void raft_size_forget(struct raft_size *s, uint64_t index);
