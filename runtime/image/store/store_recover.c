/*
 * Reconciling the layer directories with images.db when the store is opened.
 *
 * A directory without a row is either left over from a crash, or the database is empty or an older
 * copy. Only the first kind may be deleted, so the directory itself says which it is: it contains
 * the file "disposable" from its creation until an image that uses it is committed, and again from
 * just before its row is deleted. A directory with neither a row nor that file is "unrecorded". It
 * is kept, so that restoring a newer database makes it usable again.
 *
 * For the same reason a layer number is never used twice, whichever database is in place. The file
 * "last-layer" holds the highest number so far.
 */
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/file.h"
#include "runtime/image/store/store_impl.h"

#define DISPOSABLE "disposable"
#define LAST_LAYER "last-layer"
#define NUMBER_DIGITS 15 /* at most; anything longer is not a layer number */

int layer_dir_mark_disposable(int dir)
{
	return mknodat(dir, DISPOSABLE, S_IFREG | 0600, 0) < 0 ? -errno : 0;
}

void store_layer_mark_disposable(struct image_store *store, int64_t layer)
{
	char name[LAYER_NAME_MAX];
	auto_close int dir = -1;

	store_layer_name(layer, name);
	dir = openat(store->layers_fd, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
	if (dir >= 0 && layer_dir_mark_disposable(dir) == 0)
		(void)fsync(dir);
}

void store_layer_mark_needed(struct image_store *store, int64_t layer)
{
	auto_free char *path = xasprintf("%lld/" DISPOSABLE, (long long)layer);

	(void)unlinkat(store->layers_fd, path, 0);
}

void store_layer_number_used(struct image_store *store, int64_t layer)
{
	auto_close int fd = -1;

	if (layer <= store->last_layer)
		return;
	store->last_layer = layer;
	fd = openat(store->root_fd, LAST_LAYER, O_WRONLY | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0600);
	if (fd >= 0)
		(void)dprintf(fd, "%0*lld", NUMBER_DIGITS, (long long)layer);
}

/* Returns -1 for anything but a layer number. */
static int64_t layer_number_parse(const char *text)
{
	size_t n = strspn(text, "0123456789");

	return n > 0 && n <= NUMBER_DIGITS && text[n] == '\0' ? strtoll(text, NULL, 10) : -1;
}

/* A missing or damaged file is ignored: the directories and the database give a lower bound. */
static void last_layer_read(struct image_store *store)
{
	auto_buf text = BUF_INIT(LAYER_NAME_MAX);

	if (file_read_at(store->root_fd, LAST_LAYER, &text) == 0)
		store->last_layer = MAX_OF(layer_number_parse(buf_text(&text)), 0);
}

static int recover_ingest(struct image_store *store, int dirfd, const char *name, struct err *e)
{
	return trash_move(store, dirfd, name, NULL, e);
}

static int recover_layer(struct image_store *store, int dirfd, const char *name, struct err *e)
{
	auto_free char *mark = xasprintf("%s/" DISPOSABLE, name);
	int64_t n = layer_number_parse(name);
	auto_stmt *st = NULL;
	int rc;

	if (n == LAYER_EMPTY)
		return 0;
	store_layer_number_used(store, n);
	rc = db_query(store->db, &st, e, "SELECT 1 FROM layers WHERE n = ?1", DB_INT(n));
	if (rc != DB_DONE)
		return MIN_OF(rc, 0);
	if (faccessat(dirfd, mark, F_OK, AT_SYMLINK_NOFOLLOW) == 0)
		return trash_move(store, dirfd, name, NULL, e);
	strs_add(&store->unrecorded, name);
	return 0;
}

/* Removes the marks that a crash has left. A layer that only the build cache keeps is disposable.
 */
static int recover_marks(struct image_store *store, struct err *e)
{
	auto_stmt *st = NULL;
	int rc = db_prepare(store->db, WITH_USED_LAYERS " SELECT n FROM used", &st, e);

	while (rc >= 0 && (rc = db_step(st, e)) == DB_ROW)
		store_layer_mark_needed(store, db_int(st, 0));
	return rc;
}

static int snapshots_without_files(struct image_store *store, struct strs *ret, struct err *e)
{
	auto_stmt *st = NULL;
	int rc = db_prepare(
		store->db,
		"SELECT substr(container, 1, 64) FROM snapshots WHERE image != " CACHE_IMAGE, &st,
		e);

	if (rc < 0)
		return rc;
	while ((rc = db_step(st, e)) == DB_ROW) {
		auto_free char *dir = xasprintf(DIR_CONTAINERS "/%s", db_text(st, 0));

		if (faccessat(store->root_fd, dir, F_OK, AT_SYMLINK_NOFOLLOW) < 0 &&
		    errno == ENOENT)
			strs_add(ret, db_text(st, 0));
	}
	return rc;
}

/* Power loss can bring back the row of a removed container, which would pin its image forever. */
static int recover_snapshots(struct image_store *store, struct err *e)
{
	struct strs stale = {0};
	int rc = snapshots_without_files(store, &stale, e);

	for (size_t i = 0; rc == 0 && i < stale.n; i++)
		rc = store_snapshot_delete(store, stale.v[i], e);
	strs_done(&stale);
	return rc;
}

/* Measures the blobs of layers that an earlier release added. A failure only affects reports. */
static void recover_blob_sizes(struct image_store *store)
{
	auto_tx tx = {0};
	auto_stmt *st = NULL;
	int rc = db_begin(store->db, &tx, NULL);

	if (rc == 0)
		rc = db_prepare(store->db, "SELECT n FROM layers EXCEPT SELECT n FROM layer_blobs",
				&st, NULL);
	while (rc >= 0 && (rc = db_step(st, NULL)) == DB_ROW)
		rc = layer_blob_record(store, db_int(st, 0), NULL);
	if (rc == 0)
		(void)db_commit(&tx, NULL);
}

int store_recover(struct image_store *store, struct err *e)
{
	auto_tx tx = {0};
	int rc = db_begin(store->db, &tx, e);

	last_layer_read(store);
	if (rc == 0)
		rc = recover_snapshots(store, e);
	if (rc == 0)
		rc = store_layers_forget_unused(store, e);
	if (rc == 0)
		rc = db_commit(&tx, e);
	if (rc == 0)
		rc = store_each_entry(store, DIR_INGEST, recover_ingest, e);
	if (rc == 0)
		rc = store_each_entry(store, DIR_LAYERS, recover_layer, e);
	if (rc < 0)
		return rc;
	recover_blob_sizes(store);
	return recover_marks(store, e);
}

const struct strs *image_store_unrecorded(const struct image_store *store)
{
	return &store->unrecorded;
}
