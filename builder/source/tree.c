/*
 * The files of one source. See tree.h.
 */
#include "builder/source/tree.h"

#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "base/file.h"
#include "base/fs/below.h"
#include "base/id.h"
#include "base/limits/build/source.h"
#include "base/tar/tar_pack.h"
#include "runtime/container/root/path.h"
#include "runtime/image/format/digest.h"

static bool indexed_digest(void *arg, const char *path, char ret[DIGEST_TEXT_LEN + 1])
{
	const struct source_tree *t = arg;
	const uint8_t *digest = t->index ? filesync_index_digest(t->index, path) : NULL;

	if (digest)
		hex_encode(digest, FILESYNC_DIGEST_LEN, mempcpy(ret, "sha256:", 7));
	return digest;
}

int source_tree_open(const struct build_job *job, const struct cache_dir_options *options,
		     struct source_tree **ret, struct err *e)
{
	auto_source_tree *t = xcalloc(1, sizeof *t);
	int rc;

	t->tree = (struct build_tree){.root = -1, .file_digest = indexed_digest, .arg = t};
	rc = cache_dir_open(job->handle, options, job->cancel, &t->dir, e);
	if (rc < 0)
		return rc;
	*LIST_ADD(&t->tree.layers) = xasprintf("%s/" SOURCE_FILES, t->dir->path);
	if (!t->dir->fresh || (mkdirat(t->dir->fd, SOURCE_FILES, 0755) == 0 &&
			       fchmodat(t->dir->fd, SOURCE_FILES, 0755, 0) == 0))
		t->tree.root = openat(t->dir->fd, SOURCE_FILES, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	if (t->tree.root < 0) {
		t->discard = true;
		return err_sys(e, "cannot open %s", t->tree.layers.v[0]);
	}
	*ret = TAKE_PTR(t);
	return 0;
}

int source_tree_temporary(const struct build_job *job, const char *description,
			  struct source_tree **ret, struct err *e)
{
	const struct cache_dir_options options = {.type = CACHE_DIR_LOCAL,
						  .description = description};

	return source_tree_open(job, &options, ret, e);
}

void source_tree_free(struct source_tree *t)
{
	if (!t)
		return;
	filesync_index_free(t->index);
	fd_close_at(&t->tree.root);
	strs_done(&t->tree.layers);
	cache_dir_close(t->dir, t->discard);
	free(t);
}

void source_tree_free_at(struct source_tree **t)
{
	source_tree_free(*t);
}

void source_tree_version(struct source_tree *t, const void *p, size_t n)
{
	digest_of(p, n, t->version);
	t->tree.version = t->version;
}

int source_tree_read(const struct source_tree *t, const char *path, struct buf *ret, struct err *e)
{
	auto_close int found = path_open(t->tree.root, path, O_PATH, 0), fd = -1;
	struct stat st;
	int rc;

	if (found == -ENOENT || found == -ENOTDIR)
		return 0;
	if (found < 0 || fstat(found, &st) < 0)
		return err_code(e, found < 0 ? found : -errno, "cannot open %s", path);
	if (!S_ISREG(st.st_mode))
		return err_set(e, -EINVAL, "cannot read %s: it is not a regular file", path);
	fd = tar_reopen(found);
	rc = fd < 0 ? fd : file_read_fd(fd, ret);
	if (rc == -EMSGSIZE)
		return err_set(e, rc, "cannot read %s: it is larger than %zu bytes", path,
			       ret->max);
	return rc < 0 ? err_code(e, rc, "cannot read %s", path) : 1;
}

/* Filters the directory `name` of `parent`, whose path is `path`. Skips any other kind of file. */
static int dir_filter(int parent, const char *name, const char *path, unsigned depth,
		      const struct path_patterns *ignored, struct cancel *cancel, struct err *e)
{
	auto_close int dir = open_below_mounts(parent, name, O_RDONLY | O_DIRECTORY);
	auto_dir_names names = {0};
	int rc = dir < 0 ? dir : dir_names_read(dir, LIMIT_SYNC_LIST, &names);
	struct stat st;

	if (rc == -ENOTDIR || rc == -ELOOP)
		return 0;
	if (rc < 0 || fstat(dir, &st) < 0)
		return err_code(e, rc < 0 ? rc : -errno, "cannot read directory %.300s", path);
	if (depth > LIMIT_SYNC_DEPTH)
		return err_set(e, -ENAMETOOLONG, "%.300s is more than %d directories deep", path,
			       LIMIT_SYNC_DEPTH);
	rc = cancel_check(cancel, e);
	for (size_t i = 0; rc == 0 && i < names.n; i++) {
		const char *entry = names.v[i];
		auto_free char *below = xasprintf("%s%s%s", path, depth ? "/" : "", entry);
		bool matches = path_patterns_match(ignored, below);

		if (!path_patterns_vary_below(ignored, below)) {
			rc = matches ? dir_remove(dir, entry, e) : 0;
			continue;
		}
		rc = dir_filter(dir, entry, below, depth + 1, ignored, cancel, e);
		/* An ignored directory stays if an exception has kept something in it. */
		if (rc == 0 && matches && unlinkat(dir, entry, 0) < 0 &&
		    (errno != EISDIR || unlinkat(dir, entry, AT_REMOVEDIR) < 0) &&
		    errno != ENOTEMPTY)
			rc = err_sys(e, "cannot remove %.300s", below);
	}
	(void)futimens(dir, (const struct timespec[]){st.st_atim, st.st_mtim});
	return rc;
}

int source_tree_filter(const struct source_tree *t, const struct path_patterns *ignored,
		       struct cancel *cancel, struct err *e)
{
	return dir_filter(t->tree.root, ".", "", 0, ignored, cancel, e);
}
