/*
 * Internals of the Raft log storage.
 *
 * This header is private to the raft_disk*.c files.
 */
#pragma once

#include <raft.h>
#include <raft/uv.h>

#include "manager/raft/raft_disk.h"

struct raft_disk {
	struct raft_io io; /* the interface given to the Raft node */
	struct raft_io uv; /* the underlying raft_uv */
	struct raft_uv_transport transport;
	struct raft_tracer tracer;
	uv_loop_t *loop;
	char *dir;
	struct seal_key *key;
	struct sealer *sealer; /* for use on the event loop only */
	raft_index next;       /* index of the next entry to append */
	bool old_records;      /* a predecessor of `key` may still be needed */
	raft_index old_last;   /* the last entry that may be encrypted with one */
	raft_term term;        /* the last stored term */
	uv_prepare_t refresh;  /* updates io.capacity; `data` is set while it is open */
	raft_io_close_cb closed;
	bool closing;
	bool uv_closed;
	unsigned jobs;
	_Atomic unsigned segment_retries;  /* consecutive retries while the disk had space */
	_Atomic unsigned snapshot_retries; /* likewise */
	_Atomic bool truncated;            /* the last truncation succeeded */
	_Atomic uint64_t warned_ms;        /* time of the last full-disk warning */
};

/* raft_disk.c: frees the results of raft_io.load(). */
void disk_loaded_free(struct raft_snapshot *snapshot, struct raft_entry *entries, size_t n);

/* raft_disk_watch.c: installs the tracer that detects errors in raft_uv. */
void disk_watch(struct raft_disk *d);
/* Logs that `what` failed and exits the process. `why` may be NULL. */
void disk_fatal(const struct raft_disk *d, const char *what, const char *why)
	__attribute__((noreturn));
/* Returns whether the disk lacks space or inodes for another log segment. */
bool disk_is_full(const struct raft_disk *d);
/* Returns the free space for the log, in KiB. */
unsigned short disk_capacity(struct raft_disk *d);
/*
 * Create and delete the reserve file. Deleting it frees enough space to store a term or a vote on a
 * full disk.
 */
void disk_reserve(const struct raft_disk *d);
void disk_reserve_release(const struct raft_disk *d);

/*
 * raft_disk_rekey.c: deletes the files that the newly stored snapshot makes unnecessary, and clears
 * d->old_records if that removes the last of them.
 */
void disk_purge(struct raft_disk *d, const struct raft_snapshot *snapshot);

/* raft_disk_trim.c: deletes unused preallocated segments. Call before loading the log. */
void disk_trim(const struct raft_disk *d);

/*
 * raft_disk_check.c: both return false, with the reason in `why`, if fully written data is
 * unreadable. Call the first before loading the log. Call the second afterwards, with the indexes
 * of the loaded snapshot and of the last entry.
 */
bool disk_check_open(const struct raft_disk *d, char *why, size_t size);
bool disk_check_snapshot(const struct raft_disk *d, uint64_t loaded, uint64_t last, char *why,
			 size_t size);
/* Computes raft_uv's CRC-32. The linker substitutes it for raft_uv's own, which is much slower. */
uint32_t disk_crc(const void *p, size_t n, uint32_t crc) __asm__("__wrap_byteCrc32");

/*
 * raft_disk_term.c: records a second copy of the term and vote. The check returns false, with the
 * reason in `why`, if the loaded values contradict that copy.
 */
void disk_term_note(const struct raft_disk *d, uint64_t term, uint64_t vote);
bool disk_term_check(const struct raft_disk *d, uint64_t term, uint64_t vote, char *why,
		     size_t size);

/* raft_disk_seal.c: encrypts an entry into `ret`, which needs SEAL_OVERHEAD extra bytes. */
int disk_seal_entry(struct sealer *s, const struct raft_entry *entry, raft_index index,
		    uint8_t *ret);
/* Decrypts in place, and points `entry` at the plaintext. */
int disk_open_entry(struct sealer *s, struct raft_entry *entry, raft_index index);
size_t disk_snapshot_sealed_len(size_t plain);
/* Encrypts into `ret`, which needs disk_snapshot_sealed_len() bytes, and zeroes the plaintext. */
int disk_seal_snapshot(struct sealer *s, const struct raft_snapshot *snapshot, uint8_t *ret);
/* Decrypts the snapshot's single buffer in place. On failure its contents are undefined. */
int disk_open_snapshot(struct sealer *s, struct raft_snapshot *snapshot);
