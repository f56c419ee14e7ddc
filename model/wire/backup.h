/*
 * The file that a backup of a swarm is, written by a manager (api/cluster/backup.c) and read by a
 * daemon that restores it and by the command line that checks it. Pure: bytes in, bytes out, in
 * memory that does not grow with the file.
 *
 *   "SHOALBAK", u32 format, u32 length of the head, the head: what it is a backup of; nothing
 * secret pieces: u32 kind, u32 length, a sealed box (base/crypt/seal.h) with a piece of the swarm's
 * state the last piece is of another kind, and says how many bytes the state has
 *
 * Each box is bound to the head and to its place, so that nothing can be cut, moved or mixed.
 * Numbers are little-endian. Every later release reads every format there was.
 */
#pragma once

#include "base/buf.h"
#include "base/crypt/seal.h"
#include "model/wire/recovery.h"

#define BACKUP_FORMAT 1

struct backup_head {
	int64_t created;  /* ns since the epoch */
	char *release;    /* of the manager that wrote it */
	char *cluster;    /* id of the swarm */
	char *name;       /* hostname of that manager */
	uint64_t version; /* of the swarm's state */
	struct recovery_count count;
	struct bytes key; /* says which key opens it, and nothing of the key */
	struct table_rest *rest;
};
extern const struct table backup_head_table;

/* Writing. All functions append to `out`, whose bound is the caller's. */
struct backup_writer;

/* `head` is only read; its `key` is filled in. *ret goes with backup_writer_free(). */
int backup_writer_new(struct seal_key *key, const struct backup_head *head,
		      struct backup_writer **ret, struct buf *out, struct err *e);
/* Adds bytes of the state; what does not fill a piece yet waits. */
int backup_writer_add(struct backup_writer *w, const void *p, size_t n, struct buf *out);
int backup_writer_end(struct backup_writer *w, struct buf *out);
void backup_writer_free(struct backup_writer *w);

/* Reading, in pieces of any size. */
struct backup_reader;

struct backup_reader_ops {
	void *arg;
	/* May be NULL. Once, before any state, when the key is known to be the right one. */
	int (*head)(void *arg, const struct backup_head *head, struct err *e);
	/* The state's bytes; they are overwritten afterwards. An error ends the reading. */
	int (*state)(void *arg, const void *p, size_t n, struct err *e);
};

struct backup_reader *backup_reader_new(struct seal_key *key, const struct backup_reader_ops *ops);
/*
 * -EBADMSG: damaged, or no backup at all; -EKEYREJECTED: another key; -EPROTONOSUPPORT: a later
 * release wrote it; or the error of `ops`. After one nothing more may be fed.
 */
int backup_reader_feed(struct backup_reader *r, const void *p, size_t n, struct err *e);
/* -EBADMSG when the file is cut short. */
int backup_reader_finish(struct backup_reader *r, struct err *e);
void backup_reader_free(struct backup_reader *r);
