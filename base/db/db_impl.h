/*
 * What the files of the database wrapper share. Included by db*.c only.
 */
#pragma once

#include <sqlite3.h>

#include "base/db/db.h"

#define DB_CACHED_STATEMENTS 64

struct db_stmt {
	struct db *db;
	sqlite3_stmt *st;
	char *sql;
	uint64_t used; /* the db's clock when it was last taken */
	int bind_rc;   /* the first failure of a bind */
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
	int wal_fd; /* the log's, for the blocks behind its end; -1 where none can be set aside */
	bool short_of_room;
	bool manual_checkpoint;
};

/* Turns a result of sqlite3 into -errno and a sentence about `what`. */
int db_fail(struct db *db, int rc, struct err *e, const char *what);
void db_cache_drop(struct db *db);

/* db_reserve.c */
void db_reserve_settings(sqlite3 *sq);
void db_reserve_open(struct db *db);
void db_reserve_keep(struct db *db);
/* After sqlite has closed the database. */
void db_reserve_close(struct db *db);
/* Gives the reserve of a database that is not open back to the disk. False if there was none. */
bool db_reserve_give(const char *path);
