/*
 * Validating the sender's list, and comparing it with the index. See listing.h.
 */
#include "base/filesync/listing.h"

#include <limits.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>

#include "base/clock.h"
#include "base/filesync/index_impl.h"
#include "base/limits/build/source.h"

struct listing {
	const struct filesync_target *target;
	const struct sync_list *old;
	size_t old_at;  /* the first entry of `old` that is not before the latest path */
	size_t n_equal; /* leading entries that are unchanged */
	struct sync_list *draft;
	uint64_t bytes;
	struct buf entry, xattrs;
	struct buf previous; /* the latest path, followed by "/" if it is a directory */
};

int sync_size_add(const struct filesync_target *target, uint64_t *total, uint64_t n, struct err *e)
{
	uint64_t max = target->max_bytes ? target->max_bytes : INT64_MAX;

	if (n > max - *total)
		return err_set(e, -EFBIG, "the files are larger than %llu bytes",
			       (unsigned long long)max);
	*total += n;
	return 0;
}

/* Returns the number of components, or 0 unless the path is relative and clean. */
static size_t path_depth(const char *path)
{
	for (size_t depth = 1;; depth++) {
		size_t n = strcspn(path, "/");

		if (n <= 2 && strspn(path, ".") == n)
			return 0;
		if (!path[n])
			return depth;
		path += n + 1;
	}
}

/* In a sorted list, the parent was listed if it is the previous entry or one of its parents. */
static int path_check(struct listing *l, const char *path, bool directory, struct err *e)
{
	const char *slash = strrchr(path, '/'), *previous = buf_text(&l->previous);
	size_t depth = path_depth(path);

	if (depth == 0 || strlen(path) >= PATH_MAX)
		return err_set(e, -EBADMSG, "received the invalid path \"%.300s\"", path);
	if (depth > LIMIT_SYNC_DEPTH)
		return err_set(e, -ENAMETOOLONG, "%.300s is more than %d directories deep", path,
			       LIMIT_SYNC_DEPTH);
	if (sync_path_compare(previous, path) >= 0)
		return err_set(e, -EBADMSG, "received %.200s out of order, after %.200s", path,
			       previous);
	if (slash && strncmp(previous, path, (size_t)(slash + 1 - path)) != 0)
		return err_set(e, -EBADMSG, "received %.300s without its directory", path);
	buf_reset(&l->previous);
	(void)buf_adds(&l->previous, path);
	return directory ? buf_addc(&l->previous, '/') : 0;
}

static int xattr_compare(const void *a, const void *b)
{
	return strcmp(str_or_empty(((const struct sync_xattr *)a)->name),
		      str_or_empty(((const struct sync_xattr *)b)->name));
}

/* Go sends the attributes in random order. */
static int xattrs_encode(struct sync_stat *st, struct buf *ret, struct err *e)
{
	if (st->xattrs.n)
		qsort(st->xattrs.v, st->xattrs.n, sizeof *st->xattrs.v, xattr_compare);
	LIST_EACH (a, &st->xattrs) {
		uint32_t n = (uint32_t)a->value.n;

		if (!filesync_xattr_allowed(str_or_empty(a->name)))
			continue;
		(void)buf_add(ret, a->name, strlen(a->name) + 1);
		(void)buf_add(ret, &n, sizeof n);
		if (n)
			(void)buf_add(ret, a->value.p, n);
	}
	if (ret->failed)
		return err_set(e, -EMSGSIZE, "%.300s has more than %u bytes of extended attributes",
			       st->path, LIMIT_SYNC_XATTRS);
	return 0;
}

/* Validates `st`, and converts it to `l->entry`. */
static int entry_read(struct listing *l, struct sync_stat *st, struct err *e)
{
	struct sync_entry fixed = {.mode = sync_mode_from_wire(st->mode), .mtime_ns = st->mtime_ns};
	bool regular = S_ISREG(fixed.mode), symbolic = S_ISLNK(fixed.mode);
	const char *link = regular || symbolic ? str_or_empty(st->link) : "";
	int rc = path_check(l, str_or_empty(st->path), S_ISDIR(fixed.mode), e);

	if (rc < 0)
		return rc;
	if (st->size < 0 || strlen(link) >= PATH_MAX || (symbolic && !*link))
		return err_set(e, -EBADMSG, "received an invalid size or link for %.300s",
			       st->path);
	if (regular && !*link && st->size > 0) {
		fixed.size = st->size;
		fixed.changed_ns = st->ctime_ns ? st->ctime_ns : st->mtime_ns;
		fixed.inode = (uint64_t)st->inode;
	}
	if (S_ISCHR(fixed.mode) || S_ISBLK(fixed.mode))
		fixed.device = makedev((unsigned)st->major, (unsigned)st->minor);
	buf_reset(&l->xattrs);
	rc = sync_size_add(l->target, &l->bytes, (uint64_t)fixed.size, e);
	if (rc == 0 && (regular || S_ISDIR(fixed.mode)))
		rc = xattrs_encode(st, &l->xattrs, e);
	if (rc == 0)
		(void)sync_entry_make(&fixed, st->path, link, &l->xattrs, &l->entry);
	return rc;
}

/* Returns the index's entry for a file with unchanged metadata, or NULL. */
static const struct sync_entry *unchanged_find(struct listing *l, const struct sync_entry *entry)
{
	for (; l->old_at < l->old->n; l->old_at++) {
		const struct sync_entry *old = sync_list_at(l->old, l->old_at);

		if (old->state == SYNC_PRESENT && sync_entry_equal(old, entry))
			return sync_list_at(l->old, l->old_at++);
		if (sync_path_compare(old->path, entry->path) >= 0)
			break;
	}
	return NULL;
}

/* Starts the new list with the entries that were equal so far, unless it has already begun. */
static int draft_begin(struct listing *l, struct err *e)
{
	int rc;

	if (l->draft->fd >= 0)
		return 0;
	rc = sync_index_draft(l->target->index, l->draft, e);
	for (size_t i = 0; rc == 0 && i < l->n_equal; i++)
		rc = sync_list_add(l->draft, sync_list_at(l->old, i), e);
	return rc;
}

static int listing_add(struct listing *l, struct sync_stat *st, struct err *e)
{
	const struct sync_entry *old;
	struct sync_entry *entry;
	int rc = entry_read(l, st, e);

	if (rc < 0)
		return rc;
	entry = (struct sync_entry *)l->entry.p;
	old = unchanged_find(l, entry);
	/* A time in whole seconds is a fixed date or too coarse, so it cannot reveal a change. */
	if (old && entry->size > 0 && entry->changed_ns % NS_PER_SEC == 0) {
		entry->state = SYNC_UNVERIFIED;
		old = NULL;
	}
	if (old && l->draft->fd < 0 && l->old_at == l->n_equal + 1) {
		l->n_equal++;
		return 0;
	}
	rc = draft_begin(l, e);
	return rc < 0 ? rc : sync_list_add(l->draft, old ? old : entry, e);
}

/* Validates the targets of hard links. A link has changed if its target has. */
static int hard_links_check(struct sync_list *list, struct err *e)
{
	int rc = 0;

	for (size_t i = 0; rc == 0 && i < list->n; i++) {
		const struct sync_entry *entry = sync_list_at(list, i), *target;

		if (!S_ISREG(entry->mode) || !entry->link_len)
			continue;
		target = sync_list_find(list, sync_entry_link(entry));
		if (!target || target >= entry || !S_ISREG(target->mode) || target->link_len)
			return err_set(e, -EBADMSG, "invalid link %.200s to unknown path %.200s",
				       entry->path, sync_entry_link(entry));
		if (entry->state == SYNC_PRESENT && target->state != SYNC_PRESENT)
			rc = sync_list_set(list, entry, SYNC_MISSING, NULL, e);
	}
	return rc;
}

static int listing_end(struct listing *l, struct err *e)
{
	int rc;

	if (l->draft->fd < 0 && l->old->map && l->n_equal == l->old->n)
		return 0;
	rc = draft_begin(l, e);
	if (rc == 0)
		rc = sync_list_map(l->draft, e);
	if (rc == 0)
		rc = hard_links_check(l->draft, e);
	return rc < 0 ? rc : 1;
}

static int listing_run(struct listing *l, struct grpc_call *call, struct sync_meter *meter,
		       struct err *e)
{
	for (;;) {
		auto_sync_packet p = {0};
		int rc = sync_packet_receive(call, &p, e);

		if (rc < 0)
			return rc;
		sync_meter_add(meter, (uint64_t)rc);
		if (p.type != SYNC_STAT)
			return err_set(e, -EBADMSG, "received packet type %u in the list of files",
				       p.type);
		if (!p.stat)
			return listing_end(l, e);
		rc = listing_add(l, p.stat, e);
		if (rc < 0)
			return rc;
	}
}

int sync_listing_receive(struct grpc_call *call, const struct filesync_target *target,
			 struct sync_meter *meter, struct sync_list *ret, struct err *e)
{
	const struct sync_list none = SYNC_LIST_INIT;
	struct listing l = {
		.target = target,
		.old = target->index && target->index->trusted ? &target->index->list : &none,
		.draft = ret,
		.xattrs = BUF_INIT(LIMIT_SYNC_XATTRS),
		.previous = BUF_INIT(PATH_MAX),
	};
	int rc = listing_run(&l, call, meter, e);

	buf_done(&l.entry);
	buf_done(&l.xattrs);
	buf_done(&l.previous);
	return rc;
}
