/*
 * The files of one source. See tree.h.
 */
#include "builder/source/tree.h"

#include <dirent.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "base/file.h"
#include "base/id.h"
#include "base/limits/build_source.h"
#include "base/tar/tar_pack.h"
#include "base/text/path_pattern.h"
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
	rc = cache_dir_open(job->lease, options, job->cancel, &t->dir, e);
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

/* ---- Pruning ---- */

struct pruning {
	struct path_patterns *patterns;
	struct cancel *cancel;
};

static int prune_directory(const struct pruning *p, int parent, const char *name, const char *path,
			   unsigned depth, struct err *e);

static int prune_entry(const struct pruning *p, int dir, const struct dirent *d, const char *path,
		       unsigned depth, struct err *e)
{
	bool ignored = path_patterns_match(p->patterns, path);
	int rc = -ENOTDIR;

	if ((d->d_type == DT_DIR || d->d_type == DT_UNKNOWN) &&
	    path_patterns_vary_below(p->patterns, path))
		rc = prune_directory(p, dir, d->d_name, path, depth + 1, e);
	if (rc == -ENOTDIR)
		return ignored ? dir_remove(dir, d->d_name, e) : 0;
	/* An ignored directory stays if it has files that are not ignored. */
	if (rc == 0 && ignored && unlinkat(dir, d->d_name, AT_REMOVEDIR) < 0 && errno != ENOTEMPTY)
		return err_sys(e, "cannot remove %.300s", path);
	return rc;
}

static int prune_directory(const struct pruning *p, int parent, const char *name, const char *path,
			   unsigned depth, struct err *e)
{
	int fd, rc = cancel_check(p->cancel, e);
	struct stat st;
	DIR *dir;

	if (rc < 0)
		return rc;
	if (depth > LIMIT_SYNC_DEPTH)
		return err_set(e, -ENAMETOOLONG, "%.300s is more than %d directories deep", path,
			       LIMIT_SYNC_DEPTH);
	fd = openat(parent, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
	if (fd < 0)
		return err_sys(e, "cannot open %.300s", path);
	dir = fdopendir(fd);
	if (!dir || fstat(fd, &st) < 0)
		abort(); /* out of memory */
	for (const struct dirent *d; rc == 0 && (d = readdir(dir));) {
		auto_free char *child = xasprintf("%s%s%s", path, depth ? "/" : "", d->d_name);

		if (strcmp(d->d_name, ".") != 0 && strcmp(d->d_name, "..") != 0)
			rc = prune_entry(p, fd, d, child, depth, e);
	}
	(void)futimens(fd, (const struct timespec[]){st.st_atim, st.st_mtim});
	closedir(dir);
	return rc;
}

int source_prune(int root, const struct strs *patterns, struct cancel *cancel, struct err *e)
{
	struct pruning p = {.cancel = cancel};
	int rc = path_patterns_new(patterns, &p.patterns, e);

	if (rc == 0 && patterns->n)
		rc = prune_directory(&p, root, ".", "", 0, e);
	path_patterns_free(p.patterns);
	return rc;
}
