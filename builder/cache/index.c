/*
 * The cache's database, which mirrors its records and directories.
 *
 * No commit is synced, and a row proves nothing: it is loaded only if the store has its layers, or
 * its directory exists. A database that cannot be read is replaced with an empty one.
 */
#include <stdio.h>
#include <utlist.h>

#include "base/log.h"
#include "builder/cache/cache_impl.h"

#define STAMP_SCHEMA                                               \
	" description TEXT NOT NULL, created_ns INTEGER NOT NULL," \
	" last_used_ns INTEGER NOT NULL, usage_count INTEGER NOT NULL,"
/* These are the first four columns or parameters of a statement. */
#define STAMP "description, created_ns, last_used_ns, usage_count"
#define STAMP_VALUES(s)                                                             \
	DB_TEXT((s).description), DB_INT((s).created_ns), DB_INT((s).last_used_ns), \
		DB_INT((s).usage_count)

/* Schema migrations. Never change a released one; append a new one. */
static const char *const index_schema[] = {
	"CREATE TABLE records (" STAMP_SCHEMA " key TEXT NOT NULL PRIMARY KEY,"
	" chain TEXT NOT NULL,"
	" text TEXT"
	") STRICT;"
	"CREATE TABLE dirs (" STAMP_SCHEMA " id TEXT NOT NULL PRIMARY KEY,"
	" key TEXT NOT NULL,"
	" type INTEGER NOT NULL," /* enum cache_dir_type */
	" size INTEGER NOT NULL," /* -1 if it is not measured */
	" drop_if_crashed INTEGER NOT NULL"
	") STRICT;",
};

static void stamp_read(struct db_stmt *st, struct cache_stamp *ret)
{
	cache_stamp_init(ret, db_text(st, 0), db_int(st, 1));
	ret->last_used_ns = db_int(st, 2);
	ret->usage_count = db_int(st, 3);
}

/* ---- Writing ---- */

int index_put_record(struct build_cache *cache, const struct cache_record *record, const char *text,
		     struct err *e)
{
	return db_write(cache->db, e,
			"INSERT OR REPLACE INTO records (" STAMP ", key, chain, text)"
			" VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7)",
			STAMP_VALUES(record->stamp), DB_TEXT(record->key),
			DB_TEXT(record->layer->stored.chain), DB_TEXT(text));
}

static int record_update(struct build_cache *cache, const struct cache_record *record,
			 struct err *e)
{
	return db_write(cache->db, e,
			"UPDATE records SET (" STAMP ") = (?1, ?2, ?3, ?4) WHERE key = ?5",
			STAMP_VALUES(record->stamp), DB_TEXT(record->key));
}

int index_put_dir(struct build_cache *cache, const struct dir_entry *dir, struct err *e)
{
	return db_write(
		cache->db, e,
		"INSERT OR REPLACE INTO dirs (" STAMP ", id, key, type, size, drop_if_crashed)"
		" VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8, ?9)",
		STAMP_VALUES(dir->stamp), DB_TEXT(dir->id), DB_TEXT(dir->key), DB_INT(dir->type),
		DB_INT(dir->n_open == 0 && dir->measured_at == dir->n_closed ? dir->size : -1),
		DB_INT(dir->drop_if_crashed));
}

static void delete_row(struct build_cache *cache, const char *sql, const char *key)
{
	(void)db_write(cache->db, NULL, sql, DB_TEXT(key));
}

void index_delete_record(struct build_cache *cache, const char *key)
{
	delete_row(cache, "DELETE FROM records WHERE key = ?1", key);
}

void index_delete_dir(struct build_cache *cache, const char *id)
{
	delete_row(cache, "DELETE FROM dirs WHERE id = ?1", id);
}

int index_flush(struct build_cache *cache, struct err *e)
{
	auto_tx tx = {0};
	int rc = db_begin(cache->db, &tx, e);

	for (struct cache_record *r = cache->records; rc == 0 && r; r = r->hh.next) {
		if (r->stamp.dirty)
			rc = record_update(cache, r, e);
		r->stamp.dirty = false;
	}
	for (struct dir_entry *dir = cache->dirs; rc == 0 && dir; dir = dir->next) {
		if (dir->stamp.dirty && dir->ready)
			rc = index_put_dir(cache, dir, e);
		dir->stamp.dirty = false;
	}
	return rc < 0 ? rc : db_commit(&tx, e);
}

/* ---- Reading ---- */

int index_get_text(struct build_cache *cache, const char *key, char **ret, struct err *e)
{
	auto_stmt *st = NULL;
	int rc = db_query(cache->db, &st, e, "SELECT text FROM records WHERE key = ?1",
			  DB_TEXT(key));

	if (rc < 0)
		return rc;
	*ret = rc == DB_ROW ? xstrdup(db_text(st, 0)) : NULL;
	return 0;
}

int index_find_text(struct build_cache *cache, const char *part, struct strs *ret, struct err *e)
{
	auto_stmt *st = NULL;
	int rc = db_query(cache->db, &st, e, "SELECT key FROM records WHERE instr(text, ?1)",
			  DB_TEXT(part));

	for (; rc == DB_ROW; rc = db_step(st, e))
		strs_add(ret, db_text(st, 0));
	return MIN_OF(rc, 0);
}

/* Adds the keys of the records whose layers are missing to `ret_stale`. */
static int records_load(struct build_cache *cache, struct strs *ret_stale, struct err *e)
{
	auto_stmt *st = NULL;
	int rc = db_prepare(cache->db, "SELECT " STAMP ", key, chain FROM records ORDER BY rowid",
			    &st, e);

	while (rc >= 0 && (rc = db_step(st, e)) == DB_ROW) {
		struct cache_layer *layer;

		rc = cache_layer_get(cache, db_text(st, 5), &layer, e);
		if (rc > 0)
			stamp_read(st, &cache_record_add(cache, db_text(st, 4), layer)->stamp);
		else if (rc == 0)
			strs_add(ret_stale, db_text(st, 4));
	}
	return rc;
}

static int dirs_load(struct build_cache *cache, struct err *e)
{
	auto_stmt *st = NULL;
	int rc = db_prepare(cache->db,
			    "SELECT " STAMP ", id, key, type, size, drop_if_crashed FROM dirs"
			    " ORDER BY created_ns",
			    &st, e);

	while (rc >= 0 && (rc = db_step(st, e)) == DB_ROW) {
		struct dir_entry *dir = dir_entry_add(cache, db_text(st, 4));

		stamp_read(st, &dir->stamp);
		(void)snprintf(dir->key, sizeof dir->key, "%s", db_text(st, 5));
		dir->type = (enum cache_dir_type)db_int(st, 6);
		dir->size = MAX_OF(db_int(st, 7), 0);
		dir->n_closed = db_int(st, 7) < 0;
		dir->drop_if_crashed = db_int(st, 8);
		dir->ready = true;
	}
	return rc;
}

/* Finds out which layers the store keeps, and drops those that no record needs. */
static int layers_reconcile(struct build_cache *cache, struct err *e)
{
	struct cached_numbers kept = {0}, needed = {0}, unneeded = {0};
	int rc = cached_layers_kept(cache->store, &kept, e);

	for (struct cache_layer *l = cache->layers; l; l = l->hh.next) {
		l->kept = cached_numbers_has(&kept, l->stored.number);
		*LIST_ADD(&needed.list) = l->stored.number;
	}
	cached_numbers_sort(&needed);
	LIST_EACH (number, &kept.list)
		if (!cached_numbers_has(&needed, *number))
			*LIST_ADD(&unneeded.list) = *number;
	if (rc == 0 && unneeded.list.n > 0)
		rc = cached_layers_drop(cache->store, &unneeded, &cache->trash, e);
	free(kept.list.v);
	free(needed.list.v);
	free(unneeded.list.v);
	return rc;
}

static int index_connect(struct build_cache *cache, struct err *e)
{
	static const char *const files[] = {"cache.db-wal", "cache.db-shm", "cache.db"};
	static const struct db_options options = {.migrations = index_schema,
						  .n_migrations = ARRAY_LEN(index_schema)};
	auto_free char *path = xasprintf("%s/cache.db", cache->path);
	int rc = db_open(path, &options, &cache->db, e);

	if (rc != -EUCLEAN && rc != -EPROTONOSUPPORT)
		return rc;
	log_warn("build cache: %s is damaged or from a newer version; starting with an empty cache",
		 path);
	for (size_t i = 0; i < ARRAY_LEN(files); i++)
		(void)unlinkat(cache->fd, files[i], 0);
	return db_open(path, &options, &cache->db, e);
}

int index_open(struct build_cache *cache, struct err *e)
{
	struct strs stale = {0};
	int rc = index_connect(cache, e);

	if (rc == 0)
		rc = records_load(cache, &stale, e);
	STRS_EACH (key, &stale)
		index_delete_record(cache, key);
	strs_done(&stale);
	if (rc == 0)
		rc = dirs_load(cache, e);
	return rc < 0 ? rc : layers_reconcile(cache, e);
}
