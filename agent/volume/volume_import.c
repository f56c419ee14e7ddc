/*
 * Importing a volume. See volume_archive.h.
 *
 * The archive is extracted into a *stage*: a complete volume under a temporary name, which the next
 * daemon removes if this one is killed. Once the stage is verified and synced, one rename puts it,
 * or its data directory, in place.
 */
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <zlib.h>

#include "agent/volume/volume_archive.h"
#include "agent/volume/volume_local.h"
#include "base/clock.h"
#include "base/file.h"
#include "base/fs/below.h"
#include "base/log.h"
#include "base/tar/tar_extract.h"
#include "runtime/image/layer/blob.h"

struct importing {
	struct transfer_pipe *from;
	char *volumes; /* the directory of all volumes */
	struct volume volume;
	int old; /* the volume's data directory, or -ENOENT */
	char *stage;
	int root;                   /* the stage's data directory */
	struct file_meta root_meta; /* its final time */
	struct blob *blob;
	struct tar_reader *tar;
	struct tar_extract *extract;
	bool checksum_due;
	unsigned long crc; /* of the first `crc_len` bytes */
	uint64_t crc_len;
	const unsigned char *crc_next; /* the bytes that follow them, in the latest block */
	unsigned long members_crc;     /* of all complete members */
};

static const struct create_rules stage_rules = {.xattr_allowed = volume_archive_has_xattr,
						.exact_xattrs = true};

/* ---- The checksum ---- */

static void checksum_advance(struct importing *x)
{
	size_t n = (size_t)(tar_reader_offset(x->tar) - x->crc_len);

	if (n == 0)
		return;
	x->crc = crc32_z(x->crc, x->crc_next, n);
	x->crc_next += n;
	x->crc_len += n;
}

/* The parser has not consumed the member's padding yet. */
static void checksum_member_end(struct importing *x)
{
	static const unsigned char zeros[TAR_BLOCK];

	checksum_advance(x);
	x->members_crc = crc32_z(x->crc, zeros, tar_padding(x->crc_len));
}

static int checksum_verify(struct importing *x, const char *text, struct err *e)
{
	auto_free char *expected = xasprintf("%08lx", x->members_crc);

	x->checksum_due = false;
	return strcmp(text, expected) == 0
		       ? 0
		       : err_set(e, -EBADMSG,
				 "the archive is corrupt: its checksum does not match");
}

/* A little compressed input can expand for a long time, so this also checks for the client. */
static ssize_t import_input(void *arg, const void **ret, struct err *e)
{
	struct importing *x = arg;
	ssize_t n = transfer_pipe_check(x->from, e);

	checksum_advance(x);
	if (n == 0)
		n = blob_next(x->blob, ret, e);
	if (n > 0)
		x->crc_next = *ret;
	return n;
}

/* ---- Extracting ---- */

/* Returns the rest of the member's comment if that begins with `prefix`, and otherwise NULL. */
static const char *comment_after(const struct tar_member *m, const char *prefix)
{
	return m->comment && strncmp(m->comment, prefix, strlen(prefix)) == 0
		       ? m->comment + strlen(prefix)
		       : NULL;
}

/* Follows no symbolic link, so that a member cannot be written through an earlier one. */
static int stage_open_dir(void *arg, const char *path, bool create)
{
	const struct importing *x = arg;
	auto_close int fd = open_below(x->root, path, O_RDONLY | O_DIRECTORY);
	auto_free char *names = NULL;
	char *rest;

	if (fd != -ENOENT || !create)
		return TAKE_FD(fd);
	rest = names = xstrdup(path);
	fd = open_below(x->root, "", O_RDONLY | O_DIRECTORY);
	while (fd >= 0 && rest) {
		auto_close int parent = TAKE_FD(fd);
		const struct create_target t = {&stage_rules, parent, strsep(&rest, "/"), path};

		fd = create_open_dir(&t, NULL);
		if (fd == -ENOENT)
			fd = create_parent(&t, &(struct file_meta){.mode = 0755}, NULL);
	}
	return TAKE_FD(fd);
}

static int stage_root_set(const struct importing *x, const struct file_meta *m, unsigned parts,
			  struct err *e)
{
	const struct create_target t = {.rules = &stage_rules, .path = "the volume's directory"};

	return create_set_meta(&t, x->root, m, parts, e);
}

/* The new volume has a name, so it must not be pruned as an anonymous one. */
static int labels_read(struct importing *x, const char *json, struct err *e)
{
	struct volume_archive source = {0};

	if (json_read(&volume_archive_table, json, strlen(json), &source, NULL) < 0)
		return err_set(e, -EBADMSG,
			       "the archive is corrupt: its labels are not valid JSON");
	LIST_EACH (label, &source.labels)
		if (strcmp(label->key, VOLUME_ANONYMOUS) != 0)
			strmap_set(&x->volume.labels, label->key, label->value);
	table_done(&volume_archive_table, &source);
	return 0;
}

/* Unless the archive has a member for it, the directory keeps its owner and mode. */
static int stage_create(struct importing *x, const struct tar_member *first, struct err *e)
{
	const char *labels = comment_after(first, ARCHIVE_LABELS);
	int rc = labels && x->old < 0 ? labels_read(x, labels, e) : 0;
	struct file_meta meta;
	struct stat st;

	x->checksum_due = labels != NULL;
	x->root = rc < 0 ? rc : volume_stage(x->volumes, &x->volume, &x->stage, e);
	if (x->root < 0 || x->old < 0)
		return MIN_OF(x->root, 0);
	if (fstat(x->old, &st) < 0)
		return err_sys(e, "cannot stat its directory");
	meta = file_meta_of(&st);
	return stage_root_set(x, &meta, META_OWNER | META_MODE, e);
}

static int import_member(struct importing *x, const struct tar_member *m, struct err *e)
{
	const char *checksum = comment_after(m, ARCHIVE_CHECKSUM);
	auto_buf path = BUF_INIT(PATH_MAX);
	int fd = -1, rc = x->stage ? 0 : stage_create(x, m, e);

	if (rc < 0)
		return rc;
	if (checksum)
		return checksum_verify(x, checksum, e);
	rc = tar_extract_member(x->extract, m, &fd, e);
	if (rc == -ENOENT || rc == -ELOOP || rc == -ENOTDIR) /* the archive is at fault */
		rc = e->code = -EINVAL;
	if (rc == 0 && fd >= 0)
		rc = tar_extract_content(x->extract, m, x->tar, e);
	if (rc == 0 && m->type == TAR_DIRECTORY && tar_path_clean(m->name, &path) && !path.len) {
		const struct file_meta meta = tar_member_meta(m);

		x->root_meta.mtime = meta.mtime;
		rc = stage_root_set(x, &meta, META_ALL, e);
	}
	checksum_member_end(x);
	return rc;
}

/*
 * Reads up to the end of the request, which also verifies the trailer of a compressed archive. Data
 * there would be lost: it is another archive, or the rest of one in which a header was zeroed.
 */
static int import_drain(struct importing *x, struct err *e)
{
	const void *p;
	ssize_t n;

	while ((n = tar_reader_rest(x->tar, &p, e)) > 0)
		if (*(const char *)p || memcmp(p, (const char *)p + 1, (size_t)n - 1) != 0)
			return err_set(e, -EBADMSG,
				       "the archive is corrupt: it has data after its end marker");
	return (int)n;
}

static int import_members(struct importing *x, struct err *e)
{
	const struct tar_member *m;
	int rc = 0;

	while (rc == 0 && (rc = tar_reader_next(x->tar, &m, e)) > 0)
		rc = import_member(x, m, e);
	if (rc < 0)
		return rc;
	if (!x->stage)
		return err_set(e, -EBADMSG, "the archive is empty");
	if (x->checksum_due || !tar_reader_has_end_marker(x->tar))
		return err_set(e, -EBADMSG, "the archive is incomplete: it has no %s",
			       x->checksum_due ? "checksum at its end" : "end marker");
	rc = import_drain(x, e);
	if (rc == 0)
		rc = tar_extract_finish(x->extract, e);
	return rc < 0 ? rc : stage_root_set(x, &x->root_meta, META_TIME, e);
}

static int import_extract(struct importing *x, struct err *e)
{
	const struct tar_extract_options options = {.open_dir = stage_open_dir,
						    .arg = x,
						    .xattr_allowed = volume_archive_has_xattr,
						    .owners = true,
						    .exact_xattrs = true};
	int rc = blob_open(&(struct blob_source){.read = transfer_pipe_read, .arg = x->from},
			   &x->blob, e);

	if (rc < 0)
		return rc;
	x->tar = tar_reader_new(import_input, x);
	x->extract = tar_extract_new(&options);
	rc = import_members(x, e);
	tar_extract_free(x->extract);
	tar_reader_free(x->tar);
	blob_close(x->blob);
	return rc;
}

/* ---- Committing ---- */

static int import_check_empty(const struct importing *x, struct err *e)
{
	auto_dir_names names = {0};
	int rc = x->old < 0 ? 0 : dir_names_read(x->old, 0, &names);

	if (rc == -EMSGSIZE) /* any name exceeds that limit */
		return err_set(e, -ENOTEMPTY,
			       "it is not empty; use --replace to discard its files");
	return rc < 0 ? err_code(e, rc, "cannot read its directory") : 0;
}

static int import_commit(const struct importing *x, struct err *e)
{
	const char *suffix = x->old < 0 ? "" : "/_data";
	auto_free char *from = xasprintf("%s%s", x->stage, suffix);
	auto_free char *to = xasprintf("%s/%s%s", x->volumes, x->volume.name, suffix);

	if (renameat2(AT_FDCWD, from, AT_FDCWD, to,
		      x->old < 0 ? RENAME_NOREPLACE : RENAME_EXCHANGE) < 0)
		return errno == EEXIST
			       ? err_set(e, -EEXIST, "it was created during the import; try again")
			       : err_sys(e, "cannot replace %s", to);
	return syncfs(x->root) < 0
		       ? err_sys(e,
				 "it has the new files, but they may not survive a power failure")
		       : x->old < 0;
}

static int import_run(struct importing *x, bool replace, struct err *e)
{
	int rc = volume_name_check(x->volume.name, e);

	if (rc == 0 && !replace)
		rc = import_check_empty(x, e);
	if (rc == 0)
		rc = import_extract(x, e);
	if (rc == 0 && syncfs(x->root) < 0)
		rc = err_sys(e, "cannot sync the new files");
	if (rc == 0 && !replace) /* a process on the host may have written to it */
		rc = import_check_empty(x, e);
	if (rc == 0)
		rc = transfer_pipe_check(x->from, e);
	return rc < 0 ? rc : import_commit(x, e);
}

int volume_import(const struct engine *engine, const char *name, bool replace,
		  struct transfer_pipe *from, struct err *e)
{
	auto_free char *volumes = xasprintf("%s/volumes", engine->config.data_root);
	struct importing x = {.from = from,
			      .volumes = volumes,
			      .root = -1,
			      .root_meta.mtime.tv_nsec = UTIME_OMIT};
	struct err cleanup = ERR_INIT;
	int rc;

	x.old = volume_archive_open(engine, name, &x.volume, e);
	str_set(&x.volume.name, name);
	x.volume.named = true;
	x.volume.created_ns = clock_wall_ns();
	rc = x.old < 0 && x.old != -ENOENT ? x.old : import_run(&x, replace, e);
	fd_close_at(&x.old);
	fd_close_at(&x.root);
	if (x.stage && dir_remove(AT_FDCWD, x.stage, &cleanup) < 0)
		log_warn("cannot remove %s; the next daemon start will retry: %s", x.stage,
			 err_text(&cleanup));
	free(x.stage);
	table_done(&volume_table, &x.volume);
	return rc;
}
