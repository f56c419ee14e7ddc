/*
 * Comparing a container's writable layer with its image. See file_changes.h.
 *
 * Only one directory is open at a time in each layer. Every step opens it by its path from the
 * layer's root, without following symbolic links.
 */
#include "runtime/image/snapshot/file_changes.h"

#include <dirent.h>
#include <fcntl.h>
#include <limits.h>
#include <string.h>
#include <sys/stat.h>

#include "base/file.h"
#include "base/fs/lookup.h"
#include "base/limits/engine.h"
#include "base/limits/image.h"
#include "base/str.h"
#include "runtime/image/snapshot/snapshot.h"
#include "runtime/image/layer/tree_impl.h"

#define LOWERS_MAX (LIMIT_IMAGE_LAYERS + 1) /* with the init layer */

/* One open directory for each layer, topmost first. */
struct layers {
	int fd[LOWERS_MAX];
	size_t n;
};

struct changes {
	const struct strs *lowers;
	const char *upper;
	const char *const *mount_points;
	struct layers roots;
	int root;
	struct buf path; /* of the current directory, "" for the root */
	size_t n_seen, files_max;
	struct buf *ret;
};

/*
 * The indexes of the layers that contribute to a directory, down to the first that hides the rest.
 */
struct view {
	unsigned char layer[LOWERS_MAX];
	size_t n;
};

/* What we remember about a name after its directory is closed. */
struct entry {
	const char *name;
	enum { ENTRY_UNCHANGED, ENTRY_DELETED, ENTRY_FILE, ENTRY_DIR } now;
	bool had;           /* the image has this path */
	bool same;          /* same type, mode and owner as in the image */
	struct view *below; /* only for a directory */
};

static void layers_done(struct layers *l)
{
	for (size_t i = 0; i < l->n; i++)
		close(l->fd[i]);
	l->n = 0;
}

static bool is_missing(int rc)
{
	return rc == -ENOENT || rc == -ENOTDIR || rc == -ELOOP;
}

static int is_opaque_at(int dir, const char *name)
{
	auto_close int fd = openat(dir, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);

	return fd < 0 ? -errno : tree_is_opaque(fd);
}

static int record(struct changes *c, enum file_change_kind kind, struct err *e)
{
	(void)buf_addf(c->ret, "%d/%s", (int)kind, buf_text(&c->path));
	if (buf_add(c->ret, "", 1) < 0)
		return err_set(e, -E2BIG, "the names of the changed files exceed %zu bytes",
			       c->ret->max);
	return 0;
}

bool file_changes_next(const struct buf *b, size_t *at, struct file_change *ret)
{
	if (*at >= b->len)
		return false;
	ret->kind = (enum file_change_kind)(b->p[*at] - '0');
	ret->path = b->p + *at + 1;
	*at += 1 + strlen(ret->path) + 1;
	return true;
}

/* Adds the names in a directory to `names`. `fd` stays open. */
static int read_names(struct changes *c, int fd, struct strs *names, struct err *e)
{
	int own = openat(fd, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	DIR *dir = own < 0 ? NULL : fdopendir(own);
	int rc = 0, error = 0;

	if (!dir) {
		rc = err_sys(e, "cannot read directory /%s", buf_text(&c->path));
		if (own >= 0)
			close(own);
		return rc;
	}
	for (const struct dirent *d; rc == 0 && (d = dir_next(dir, &error));) {
		if (++c->n_seen > c->files_max)
			rc = err_set(e, -E2BIG, "the container has changed more than %zu files",
				     c->files_max);
		else
			strs_add(names, d->d_name);
	}
	closedir(dir);
	return error ? err_code(e, error, "cannot read directory /%s", buf_text(&c->path)) : rc;
}

static int open_lowers(const struct changes *c, const struct view *v, struct layers *ret,
		       struct err *e)
{
	for (size_t i = 0; i < v->n; i++) {
		int fd = open_below(c->roots.fd[v->layer[i]], buf_text(&c->path),
				    O_RDONLY | O_DIRECTORY);

		if (fd < 0)
			return err_code(e, fd, "cannot open /%s in layer %s", buf_text(&c->path),
					c->lowers->v[v->layer[i]]);
		ret->fd[ret->n++] = fd;
	}
	return 0;
}

/* Looks up `name` in the image. Returns 1 and fills in `ret` and `below`, 0 if it is absent, or
 * -errno. */
static int lookup_lower(const struct view *v, const struct layers *l, const char *name,
			struct stat *ret, struct view *below)
{
	int found = 0;

	for (size_t i = 0; i < l->n; i++) {
		struct stat st;
		int rc = fstatat(l->fd[i], name, &st, AT_SYMLINK_NOFOLLOW) < 0 ? -errno : 0;

		if (rc == -ENOENT)
			continue;
		if (rc < 0)
			return rc;
		if (tree_is_whiteout(&st))
			break;
		if (!found)
			*ret = st;
		found = 1;
		if (!S_ISDIR(st.st_mode))
			break;
		below->layer[below->n++] = v->layer[i];
		rc = is_opaque_at(l->fd[i], name);
		if (rc != 0)
			return rc;
	}
	return found;
}

static int path_push(struct changes *c, const char *name, struct err *e)
{
	(void)buf_addf(&c->path, "%s%s", c->path.len ? "/" : "", name);
	if (buf_status(&c->path) < 0)
		return err_set(e, -ENAMETOOLONG,
			       "the path of a changed file is longer than %d bytes", PATH_MAX - 2);
	return 0;
}

static void path_pop(struct changes *c, size_t len)
{
	buf_cut(&c->path, len);
}

static bool is_mount_point(const struct changes *c, const struct stat *st)
{
	if (!S_ISDIR(st->st_mode) && !(S_ISREG(st->st_mode) && st->st_size == 0))
		return false;
	for (const char *const *m = c->mount_points; *m; m++)
		if (strcmp(*m, buf_text(&c->path)) == 0)
			return true;
	return false;
}

/*
 * Classifies the entry at c->path. `now` is NULL if the writable layer lacks it, and `was` is NULL
 * if the image lacks it.
 */
static void entry_classify(const struct changes *c, const struct stat *now, const struct stat *was,
			   const struct view *below, struct entry *ret)
{
	ret->had = was != NULL;
	if (!now || tree_is_whiteout(now)) {
		ret->now = was ? ENTRY_DELETED : ENTRY_UNCHANGED;
		return;
	}
	if (!was && is_mount_point(c, now)) {
		ret->had = true;
		was = now;
	}
	ret->now = S_ISDIR(now->st_mode) ? ENTRY_DIR : was == now ? ENTRY_UNCHANGED : ENTRY_FILE;
	ret->same = was && now->st_mode == was->st_mode && now->st_uid == was->st_uid &&
		    now->st_gid == was->st_gid;
	if (ret->now == ENTRY_DIR)
		ret->below = xmemdup(below, sizeof *below);
}

/* Fills an entry for each of the sorted names. */
static int entries_classify(struct changes *c, const struct view *v, int upper,
			    const struct layers *l, const struct strs *names, bool hidden,
			    struct entry *ret, struct err *e)
{
	size_t len = c->path.len;

	for (size_t i = 0; i < names->n; i++) {
		struct view below = {.n = 0};
		struct stat now, was;
		bool is;
		int had, rc;

		ret[i].name = names->v[i];
		if (i && strcmp(names->v[i], names->v[i - 1]) == 0)
			continue;
		is = fstatat(upper, names->v[i], &now, AT_SYMLINK_NOFOLLOW) == 0;
		if (!is && errno != ENOENT)
			return err_sys(e, "cannot read directory /%s", buf_text(&c->path));
		if (!is && !hidden)
			continue; /* the running container has just removed it */
		had = lookup_lower(v, l, names->v[i], &was, &below);
		if (had < 0)
			return err_code(e, had, "cannot read the image's directory /%s",
					buf_text(&c->path));
		rc = path_push(c, names->v[i], e);
		if (rc < 0)
			return rc;
		entry_classify(c, is ? &now : NULL, had ? &was : NULL, &below, &ret[i]);
		path_pop(c, len);
	}
	return 0;
}

static int walk(struct changes *c, const struct view *v, int depth, bool hidden, struct err *e);

static int entry_report(struct changes *c, const struct entry *n, int depth, bool hidden,
			struct err *e)
{
	size_t start = c->ret->len, own;
	int rc;

	if (n->now == ENTRY_UNCHANGED)
		return 0;
	if (n->now == ENTRY_DELETED)
		return record(c, FILE_DELETED, e);
	rc = record(c, n->had ? FILE_MODIFIED : FILE_ADDED, e);
	if (rc < 0 || n->now != ENTRY_DIR)
		return rc;
	own = c->ret->len;
	rc = walk(c, n->below, depth + 1, hidden, e);
	/*
	 * Drop an unchanged directory. It may have been copied up for a file that no longer exists.
	 */
	if (rc == 0 && n->same && c->ret->len == own)
		buf_cut(c->ret, start);
	return rc;
}

static int entries_report(struct changes *c, const struct entry *entries, size_t n, int depth,
			  bool hidden, struct err *e)
{
	size_t len = c->path.len;
	int rc = 0;

	for (size_t i = 0; rc == 0 && i < n; i++) {
		rc = path_push(c, entries[i].name, e);
		if (rc == 0)
			rc = entry_report(c, &entries[i], depth, hidden, e);
		path_pop(c, len);
	}
	return rc;
}

/* Reads the directory c->path in all layers that have it, and classifies its entries. */
static int dir_classify(struct changes *c, const struct view *v, bool *hidden, struct strs *names,
			struct entry **ret, struct err *e)
{
	struct layers l = {.n = 0};
	auto_close int fd = open_below(c->root, buf_text(&c->path), O_RDONLY | O_DIRECTORY);
	int rc;

	if (is_missing(fd))
		return 0;
	rc = fd < 0 ? fd : tree_is_opaque(fd);
	if (rc < 0)
		return err_code(e, rc, "cannot open directory /%s", buf_text(&c->path));
	*hidden = *hidden || rc > 0;
	rc = read_names(c, fd, names, e);
	if (rc == 0)
		rc = open_lowers(c, v, &l, e);
	for (size_t i = 0; rc == 0 && *hidden && i < l.n; i++)
		rc = read_names(c, l.fd[i], names, e);
	if (rc == 0 && names->n) {
		qsort(names->v, names->n, sizeof *names->v, str_order);
		*ret = xcalloc(names->n, sizeof **ret);
		rc = entries_classify(c, v, fd, &l, names, *hidden, *ret, e);
	}
	layers_done(&l);
	return rc;
}

/*
 * Reports the changes under c->path. `hidden` means that an ancestor is opaque, so every file of
 * the image that the writable layer lacks counts as deleted.
 */
static int walk(struct changes *c, const struct view *v, int depth, bool hidden, struct err *e)
{
	struct strs names = {0};
	struct entry *entries = NULL;
	int rc;

	if (depth > LIMIT_CHANGES_DEPTH)
		return err_set(e, -ENAMETOOLONG, "a changed file is more than %d directories deep",
			       LIMIT_CHANGES_DEPTH);
	rc = dir_classify(c, v, &hidden, &names, &entries, e);
	if (rc == 0 && entries)
		rc = entries_report(c, entries, names.n, depth, hidden, e);
	for (size_t i = 0; entries && i < names.n; i++)
		free(entries[i].below);
	free(entries);
	strs_done(&names);
	return rc;
}

static int changes_open(struct changes *c, struct view *v, struct err *e)
{
	c->root = open(c->upper, O_PATH | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
	if (c->root < 0)
		return err_sys(e, "cannot open the container's writable layer %s", c->upper);
	STRS_EACH (lower, c->lowers) {
		int fd = -1;

		if (v->n == LOWERS_MAX)
			return err_set(e, -E2BIG, "the image has more than %d layers",
				       LIMIT_IMAGE_LAYERS);
		fd = open(lower, O_PATH | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
		if (fd < 0)
			return err_sys(e, "cannot open the image's layer %s", lower);
		c->roots.fd[c->roots.n++] = fd;
		v->layer[v->n] = (unsigned char)v->n;
		v->n++;
	}
	return 0;
}

int snapshot_changes(struct image_store *store, const char *container_id,
		     const char *const *mount_points, const char *init_layer, size_t files_max,
		     struct buf *ret, struct err *e)
{
	struct snapshot s;
	struct view v = {.n = 0};
	int rc = snapshot_get(store, container_id, &s, e);
	struct changes c = {.lowers = &s.lowers,
			    .mount_points = mount_points,
			    .root = -1,
			    .files_max = files_max,
			    .path = BUF_INIT(PATH_MAX - 2),
			    .ret = ret};

	if (rc < 0)
		return rc;
	c.upper = s.upper;
	if (init_layer)
		snapshot_add_init_layer(&s.lowers, init_layer);
	rc = changes_open(&c, &v, e);
	if (rc == 0)
		rc = walk(&c, &v, 0, false, e);
	if (c.root >= 0)
		close(c.root);
	layers_done(&c.roots);
	buf_done(&c.path);
	table_done(&snapshot_table, &s);
	return rc;
}
