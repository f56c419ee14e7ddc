/*
 * The walk over a match. See walk.h.
 *
 * Only the sorted names of the directories above the current file are in memory. A directory is
 * closed while the walk is below it, and opened again by its real path.
 */
#include "builder/files/walk.h"

#include <fcntl.h>
#include <limits.h>
#include <string.h>

#include "base/fs/below.h"
#include "base/limits/copy.h"
#include "base/limits/image.h"
#include "builder/files/root.h"
#include "runtime/image/layer/tree_impl.h"

struct walk_level {
	struct dir_names names;
	size_t at;
	size_t path_len;
	struct stat st;
};

struct walk {
	const struct files_match *m;
	const struct files_visitor *v;
	LIST_OF(struct walk_level) levels;
	size_t visited; /* how many of the levels, from the top, the visitor has seen */
	size_t names_bytes;
	struct buf path;
	int top;
	int dir; /* the deepest level, or negative if it is not open */
};

static void walk_done(struct walk *w)
{
	LIST_EACH (level, &w->levels)
		dir_names_done(&level->names);
	free(w->levels.v);
	buf_done(&w->path);
	fd_close_at(&w->top);
	fd_close_at(&w->dir);
}

static int walk_failed(const struct walk *w, int code, struct err *e)
{
	auto_free char *path = root_join(w->m->path, buf_text(&w->path));

	if (code == -EMSGSIZE)
		return err_set(e, code,
			       "directory /%.200s has too many files: their names exceed %u MiB; "
			       "put them into an archive, and use ADD",
			       path, LIMIT_COPY_NAMES >> 20);
	return err_code(e, code, "cannot read /%.300s", path);
}

/* Visits the first `n` levels, unless that has been done. */
static int walk_visit_levels(struct walk *w, size_t n, bool implied, struct err *e)
{
	int rc = 0;

	while (rc == 0 && w->visited < n) {
		const struct walk_level *level = &w->levels.v[w->visited++];
		auto_free char *path = xstrndup(buf_text(&w->path), level->path_len);
		auto_close int dir = root_open(w->top, path, O_PATH | O_DIRECTORY);
		const struct files_entry f = {dir, ".", path, level->st, implied || w->visited < n};

		rc = dir < 0 ? walk_failed(w, dir, e) : w->v->visit(w->v->arg, &f, e);
	}
	return rc;
}

/* Enters the directory at w->path. If it is not selected, its visit waits for a file that is. */
static int walk_enter(struct walk *w, const struct stat *st, bool selected, struct err *e)
{
	struct walk_level *level;
	int rc;

	fd_close_at(&w->dir);
	w->dir = root_open(w->top, buf_text(&w->path), O_PATH | O_DIRECTORY);
	if (w->dir < 0)
		return walk_failed(w, w->dir, e);
	w->levels.v = xreallocarray(w->levels.v, w->levels.n + 1, sizeof *level);
	level = &w->levels.v[w->levels.n++];
	*level = (struct walk_level){.path_len = w->path.len, .st = *st};
	rc = dir_names_read(w->dir, LIMIT_COPY_NAMES - w->names_bytes, &level->names);
	w->names_bytes += level->names.text.len;
	if (rc < 0)
		return walk_failed(w, rc, e);
	return selected ? walk_visit_levels(w, w->levels.n, false, e) : 0;
}

static int walk_leave(struct walk *w, struct err *e)
{
	struct walk_level *level = &w->levels.v[--w->levels.n];
	const struct files_entry f = {.dir = -1, .path = buf_text(&w->path), .st = level->st};

	w->names_bytes -= level->names.text.len;
	dir_names_done(&level->names);
	fd_close_at(&w->dir);
	if (w->visited <= w->levels.n)
		return 0;
	w->visited--;
	return w->v->leave ? w->v->leave(w->v->arg, &f, e) : 0;
}

/* Handles `name` in the deepest level. Its path is in w->path. */
static int walk_name(struct walk *w, const char *name, struct err *e)
{
	const struct path_patterns *include = w->m->include, *exclude = w->m->exclude;
	struct files_entry f = {.dir = w->dir, .name = name, .path = buf_text(&w->path)};
	bool included = !include || path_patterns_match(include, f.path);
	bool excluded = path_patterns_match(exclude, f.path);
	int rc;

	if ((!included && !path_patterns_vary_below(include, f.path)) ||
	    (excluded && !path_patterns_vary_below(exclude, f.path)))
		return 0;
	if (fstatat(w->dir, name, &f.st, AT_SYMLINK_NOFOLLOW) < 0)
		return walk_failed(w, -errno, e);
	if (S_ISDIR(f.st.st_mode))
		return walk_enter(w, &f.st, included && !excluded, e);
	if (!included || excluded)
		return 0;
	rc = walk_visit_levels(w, w->levels.n, true, e);
	return rc < 0 ? rc : w->v->visit(w->v->arg, &f, e);
}

static int walk_step(struct walk *w, struct err *e)
{
	struct walk_level *level = &w->levels.v[w->levels.n - 1];
	const char *name;

	buf_cut(&w->path, level->path_len);
	if (level->at == level->names.n)
		return walk_leave(w, e);
	if (w->dir < 0)
		w->dir = root_open(w->top, buf_text(&w->path), O_PATH | O_DIRECTORY);
	if (w->dir < 0)
		return walk_failed(w, w->dir, e);
	name = level->names.v[level->at++];
	if (w->path.len)
		(void)buf_addc(&w->path, '/');
	if (buf_adds(&w->path, name) < 0)
		return walk_failed(w, -ENAMETOOLONG, e);
	return walk_name(w, name, e);
}

int files_walk(const struct files_match *m, const struct files_visitor *v, struct err *e)
{
	CLEANUP(walk_done) struct walk w = {.m = m, .v = v, .top = -1, .dir = -1};
	struct files_entry f = {.path = "", .st = m->st};
	auto_free char *parent = root_split(m->real, &f.name);
	bool directory = S_ISDIR(m->st.st_mode);
	int rc;

	buf_init(&w.path, PATH_MAX - 1);
	f.dir = w.top = root_open(m->root, directory ? m->real : parent, O_PATH | O_DIRECTORY);
	if (w.top < 0)
		return walk_failed(&w, w.top, e);
	rc = directory ? walk_enter(&w, &m->st, true, e) : v->visit(v->arg, &f, e);
	while (rc == 0 && w.levels.n) {
		rc = cancel_check(m->cancel, e);
		if (rc == 0)
			rc = walk_step(&w, e);
	}
	return rc;
}

int files_entry_open(const struct files_entry *f, struct err *e)
{
	int fd = openat(f->dir, f->name, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);

	return fd < 0 ? err_sys(e, "cannot read %.300s", *f->path ? f->path : f->name) : fd;
}

int files_entry_xattrs(const struct files_entry *f, struct xattrs *x, struct err *e)
{
	auto_free char *path = NULL;
	int rc;

	x->n = 0;
	x->values.max = LIMIT_LAYER_HEADERS;
	if (!S_ISREG(f->st.st_mode) && !S_ISDIR(f->st.st_mode))
		return 0;
	path = xasprintf("/proc/self/fd/%d/%s", f->dir, f->name);
	rc = xattrs_read(x, -1, path, tree_xattr_allowed);
	xattrs_sort(x);
	return rc < 0 ? err_code(e, rc, "cannot read the extended attributes of %.300s",
				 *f->path ? f->path : f->name)
		      : 0;
}
