/*
 * Internals of the database wrapper, private to base/db.
 */
#pragma once

#include <sqlite3.h>

#include "base/db/db.h"

#define DB_CACHED_STATEMENTS 64

struct db_stmt {
	struct db *db;
	sqlite3_stmt *st;
	char *sql;
	uint64_t used; /* db->clock at its last use, for LRU eviction */
	int bind_rc;   /* the first bind error */
	bool busy;
	bool cached;
};

struct db {
	sqlite3 *sq;
	char *path;
	const char *damage_advice; /* borrowed; may be NULL */
	struct db_stmt *cache[DB_CACHED_STATEMENTS];
	size_t n_cached;
	uint64_t clock;
	int wal_pages;
	int wal_fd; /* the WAL, for preallocation; -1 if that is not possible */
	bool low_on_space;
	bool manual_checkpoint;
};

/* Converts an SQLite result to -errno and the message "cannot WHAT in PATH: ...". */
int db_fail(struct db *db, int rc, struct err *e, const char *what);
void db_cache_drop(struct db *db);

/* db_reserve.c */
void db_reserve_settings(sqlite3 *sq);
void db_reserve_open(struct db *db);
void db_reserve_keep(struct db *db);
/* Call this after SQLite has closed the database. */
void db_reserve_close(struct db *db);
/* Releases the reserve of a database that is not open. Returns false if there was none. */
bool db_reserve_release(const char *path);
