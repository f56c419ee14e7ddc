/*
 * Disk space that a database reserves for itself.
 *
 * Operations that free space must work on a full disk. The reserve consists of preallocated blocks
 * past the end of the write-ahead log (WAL), which commits need, and spare chunks of the database
 * file, which checkpoints need.
 */
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/db/db_impl.h"
#include "base/limits/daemon.h"
#include "base/mem.h"

#define WAL_HEADER 32
#define WAL_FRAME (4096 + 24)   /* a page with its header */
#define WAL_STEP (256u << 10)   /* extra bytes allocated, so that allocation is rare */
#define WAL_SHORT_PAGES 32      /* WAL pages that trigger a checkpoint on a full disk */
#define WAL_LEAST (32u << 10)   /* smallest allocation worth attempting */
#define FILE_CHUNK (256 << 10)  /* bytes by which the database file grows */
#define FILE_SPARE (16 * 4096u) /* spare bytes in it for updates of existing records */

/* Preallocates blocks without changing the file size, which SQLite relies on. */
static int wal_allocate(struct db *db, int64_t bytes)
{
	if (db->wal_fd < 0 || fallocate(db->wal_fd, FALLOC_FL_KEEP_SIZE, 0, bytes) == 0)
		return 0;
	if (errno == ENOSPC || errno == EDQUOT)
		return -ENOSPC;
	/* This file system does not support preallocation. */
	fd_close_at(&db->wal_fd);
	return 0;
}

static int64_t wal_allocated(const struct db *db)
{
	struct stat st;

	return db->wal_fd >= 0 && fstat(db->wal_fd, &st) == 0 ? (int64_t)st.st_blocks * 512 : 0;
}

/* Ensures that `bytes` and the reserve are allocated past `end`. */
static int wal_extend(struct db *db, int64_t end, int64_t bytes)
{
	int64_t want = end + bytes + LIMIT_DB_RESERVE;
	int rc = 0;

	if (db->wal_fd >= 0 && wal_allocated(db) < want) {
		rc = wal_allocate(db, want + WAL_STEP);
		if (rc < 0)
			rc = wal_allocate(db, want);
	}
	db->low_on_space = rc < 0;
	return rc;
}

/* Allocates as much of the reserve as fits. */
static void wal_extend_partly(struct db *db, int64_t end)
{
	int64_t have = MAX_OF(wal_allocated(db), end);

	for (int64_t step = LIMIT_DB_RESERVE; step >= WAL_LEAST; step /= 2)
		if (have < end + LIMIT_DB_RESERVE && wal_allocate(db, have + step) == 0)
			have += step;
}

static int64_t wal_end(const struct db *db)
{
	return WAL_HEADER + (int64_t)db->wal_pages * WAL_FRAME;
}

void db_reserve_settings(sqlite3 *sq)
{
	int chunk = FILE_CHUNK, persist = 1;

	(void)sqlite3_file_control(sq, "main", SQLITE_FCNTL_CHUNK_SIZE, &chunk);
	/* Keep the WAL, and with it the reserved blocks, when the database is closed. */
	(void)sqlite3_file_control(sq, "main", SQLITE_FCNTL_PERSIST_WAL, &persist);
}

void db_reserve_open(struct db *db)
{
	auto_free char *path = xasprintf("%s-wal", db->path);
	struct stat st;

	/* SQLite creates the WAL on the first read. */
	(void)sqlite3_exec(db->sq, "PRAGMA user_version", NULL, NULL, NULL);
	db->wal_fd = open(path, O_RDWR | O_CLOEXEC | O_NOFOLLOW);
	if (db->wal_fd < 0 || fstat(db->wal_fd, &st) < 0 || wal_extend(db, st.st_size, 0) == 0)
		return;
	/*
	 * After a checkpoint, commits restart at the front of the WAL, which is already allocated.
	 */
	(void)sqlite3_wal_checkpoint_v2(db->sq, NULL, SQLITE_CHECKPOINT_PASSIVE, NULL, NULL);
	wal_extend_partly(db, WAL_HEADER);
}

bool db_reserve_release(const char *path)
{
	auto_free char *wal = xasprintf("%s-wal", path);
	auto_close int fd = open(wal, O_RDWR | O_CLOEXEC | O_NOFOLLOW);
	struct stat st;

	return fd >= 0 && fstat(fd, &st) == 0 && (int64_t)st.st_blocks * 512 > st.st_size &&
	       ftruncate(fd, st.st_size) == 0;
}

/* Ensures that the database file has space to checkpoint all pages and `bytes` more. */
static int file_extend(struct db *db, int64_t bytes)
{
	auto_stmt *st = NULL;
	int64_t size;

	if (db_prepare(db, "PRAGMA page_count", &st, NULL) < 0 || db_step(st, NULL) != DB_ROW)
		return 0;
	size = db_int(st, 0) * 4096 + FILE_SPARE + bytes;
	return sqlite3_file_control(db->sq, "main", SQLITE_FCNTL_SIZE_HINT, &size) == SQLITE_OK
		       ? 0
		       : -ENOSPC;
}

void db_reserve_keep(struct db *db)
{
	(void)file_extend(db, 0);
	(void)wal_extend(db, wal_end(db), 0);
}

/* If SQLite has truncated the WAL, reallocates the released blocks immediately. */
void db_reserve_close(struct db *db)
{
	struct stat st;

	if (db->wal_fd >= 0 && fstat(db->wal_fd, &st) == 0)
		wal_extend_partly(db, st.st_size);
	fd_close_at(&db->wal_fd);
}

bool db_checkpoint_due(const struct db *db)
{
	return db->wal_pages > DB_WAL_PAGES ||
	       (db->low_on_space && db->wal_pages > WAL_SHORT_PAGES);
}

int db_check_space(struct db *db, size_t bytes, struct err *e)
{
	if (file_extend(db, (int64_t)bytes) == 0 &&
	    wal_extend(db, wal_end(db), (int64_t)bytes) == 0)
		return 0;
	return db_fail(db, SQLITE_FULL, e, "store anything new");
}
