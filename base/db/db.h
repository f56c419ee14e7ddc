/*
 * A node's local SQLite databases.
 *
 * The wrapper adds error messages, schema migrations, a prepared statement cache, transactions that
 * roll back automatically, and tables of JSON documents. The agent and the image store use it.
 *
 * A connection is for one thread at a time, so callers that share one must lock it. Each owner has
 * its own file, so that no writer waits for another's transaction.
 *
 * Files use WAL mode with synchronous=NORMAL. A commit is a write() without fsync() and takes tens
 * of microseconds. A process crash loses nothing. A power failure may lose the commits since the
 * last checkpoint or durable transaction, but never reorders them or corrupts the file. Use
 * db_begin_durable(), which costs an fsync(), for changes that must survive a power failure once
 * they are acknowledged. An owner that must not block commits normally and then calls db_sync() on
 * the thread pool.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/buf.h"
#include "base/err.h"

struct db;
struct db_stmt;

struct db_options {
	/*
	 * The SQL that upgrades each schema version to the next. An entry may hold several
	 * statements. Never change a released entry; append a new one.
	 */
	const char *const *migrations;
	size_t n_migrations;
	/*
	 * Disables automatic checkpoints, which cost two fsyncs. The owner calls db_checkpoint()
	 * instead. This is for owners that must not block, such as the event loop.
	 */
	bool manual_checkpoint;
	/*
	 * The end of the error message for a damaged file, after "stop the daemon and move it and
	 * its -wal and -shm files aside; ". It explains how to continue and what is lost, in at
	 * most about 280 bytes. It must outlive the database. NULL selects a generic text.
	 */
	const char *damage_advice;
};

/*
 * Opens or creates the database `path` (mode 0600) and migrates its schema atomically. Fails with
 * -EUCLEAN if it is damaged, -EPROTONOSUPPORT if a newer version wrote it, -EBUSY if another
 * process holds it, -ENOSPC, -EIO or an error of open(2).
 */
int db_open(const char *path, const struct db_options *options, struct db **ret, struct err *e);
/* Closes the database and rolls back an open transaction. Accepts NULL. */
void db_close(struct db *db);
const char *db_path(const struct db *db);

/*
 * Copies the WAL into the database file. It opens its own connection, so it can run on the thread
 * pool while the owner continues to write. `path` is the one given to db_open().
 */
int db_checkpoint(const char *path, struct err *e);
/*
 * Makes all earlier commits durable. Like db_checkpoint(), it may run on the thread pool while the
 * owner continues to write.
 */
int db_sync(const char *path, struct err *e);
/* Returns the number of pages in the WAL after the last commit. */
int db_wal_pages(const struct db *db);
#define DB_WAL_PAGES 1000 /* 4 KiB pages in the WAL at which a checkpoint is due */
/* Returns true if a checkpoint is due: above DB_WAL_PAGES, or much earlier on a full disk. */
bool db_checkpoint_due(const struct db *db);

/*
 * Checks that `bytes` more fit without touching the reserve, and returns -ENOSPC if not. Call it
 * before adding a record for a user. Each database reserves LIMIT_DB_RESERVE bytes, so that
 * existing records can still be updated and deleted when the disk is full.
 */
int db_check_space(struct db *db, size_t bytes, struct err *e);

/* A transaction. Transactions cannot be nested. */
struct db_tx {
	struct db *db; /* NULL once committed or rolled back */
	bool durable;
};
#define auto_tx CLEANUP(db_rollback) struct db_tx

/* Begins a transaction. Declare `ret` as auto_tx, so that it rolls back unless it is committed. */
int db_begin(struct db *db, struct db_tx *ret, struct err *e);
/* Like db_begin(), but the commit is on disk when db_commit() returns. */
int db_begin_durable(struct db *db, struct db_tx *ret, struct err *e);
/* Commits the transaction, or rolls it back on failure. */
int db_commit(struct db_tx *tx, struct err *e);
/* Rolls the transaction back. Does nothing after db_commit(). */
void db_rollback(struct db_tx *tx);

/* Runs one or more SQL statements that have no parameters or results. */
int db_exec(struct db *db, const char *sql, struct err *e);

/*
 * Returns a cached or newly prepared statement. Declare it as auto_stmt, so that it is released at
 * the end of its scope. Parameters are numbered from 1 and columns from 0.
 */
int db_prepare(struct db *db, const char *sql, struct db_stmt **ret, struct err *e);
void db_stmt_end(struct db_stmt *st); /* resets and releases it; accepts NULL */
void db_stmt_end_at(struct db_stmt **st);
#define auto_stmt CLEANUP(db_stmt_end_at) struct db_stmt

/* Bind errors are reported by the next step. Texts and blobs must outlive the statement's use. */
void db_bind_text(struct db_stmt *st, int at, const char *text); /* NULL binds NULL */
void db_bind_int(struct db_stmt *st, int at, int64_t value);
void db_bind_blob(struct db_stmt *st, int at, const void *p, size_t n);

enum db_result { DB_DONE = 0, DB_ROW = 1 };
/*
 * Returns DB_ROW, DB_DONE or an error: -EEXIST for a uniqueness violation, -EINVAL for another
 * constraint, -EUCLEAN for a damaged file, -ENOSPC, -EIO or -EBUSY.
 */
int db_step(struct db_stmt *st, struct err *e);
/* Runs a statement that returns no rows. Returns 0 or an error of db_step(). */
int db_run(struct db_stmt *st, struct err *e);

/* A parameter of db_query() or db_write(). */
struct db_value {
	bool is_text;
	const char *text;
	int64_t number;
};
#define DB_TEXT(value) ((struct db_value){.is_text = true, .text = (value)})
#define DB_INT(value) ((struct db_value){.number = (value)})

int db_query_values(struct db *db, struct db_stmt **ret, struct err *e, const char *sql,
		    const struct db_value *values, size_t n);
/* Prepares a statement, binds its parameters and returns its first step. `ret` may be NULL. */
#define db_query(db, ret, e, sql, ...)                                     \
	db_query_values(db, ret, e, sql, (struct db_value[]){__VA_ARGS__}, \
			sizeof((struct db_value[]){__VA_ARGS__}) / sizeof(struct db_value))
/* Runs a statement that returns no rows. Returns 0 or an error of db_step(). */
#define db_write(db, e, sql, ...) db_query(db, NULL, e, sql, __VA_ARGS__)

/* Columns of the current row, valid until the next step. SQL NULL yields NULL, 0 or length 0. */
const char *db_text(struct db_stmt *st, int column);
int64_t db_int(struct db_stmt *st, int column);
const void *db_blob(struct db_stmt *st, int column, size_t *ret_n);

/* Returns the number of rows that the last INSERT, UPDATE or DELETE changed. */
int db_changes(const struct db *db);
int64_t db_last_id(const struct db *db);

/* Creates a document table in a migration. It has the columns (id, doc), where doc is JSON text. */
#define DB_DOCS(table) \
	"CREATE TABLE " table " (id TEXT NOT NULL PRIMARY KEY, doc TEXT NOT NULL) STRICT;"

/* Called for each document. A nonzero result stops the iteration and is returned to the caller. */
typedef int db_doc_cb(void *arg, const char *id, const char *doc, size_t n, struct err *e);

/* Table names are pasted into SQL, so they must be constants and never come from outside. */

/* Inserts or replaces a document. Returns -EEXIST if it violates a unique column. */
int db_doc_put(struct db *db, const char *table, const char *id, const char *doc, struct err *e);
/* Appends the document to `ret`. Returns -ENOENT if it does not exist. */
int db_doc_get(struct db *db, const char *table, const char *id, struct buf *ret, struct err *e);
/* Deletes a document. Returns -ENOENT if it does not exist. */
int db_doc_delete(struct db *db, const char *table, const char *id, struct err *e);
/* Calls `cb` for each document in ID order. The callback must not modify the table. */
int db_doc_each(struct db *db, const char *table, db_doc_cb *cb, void *arg, struct err *e);
