/*
 * Walking the files that a filter selects. See walk.h.
 */
#include "base/filesync/walk.h"

#include <fcntl.h>
#include <limits.h>
#include <string.h>

#include "base/filesync/follow.h"
#include "base/fs/below.h"
#include "base/limits/build/source.h"
#include "base/path/path_pattern.h"

struct walk {
	struct buf path;
	int (*visit)(void *arg, const struct sync_file *file, struct err *e);
	void *arg;
};

/* A file on the way from the root to the current one. */
struct level {
	struct level *parent;
	struct sync_file file;
	size_t path_len;
	unsigned depth;
	bool visited;
	/* For the files below it. NULL if they are all included, or none is excluded. */
	const struct path_patterns *include, *exclude;
};

/* Visits the file, after those of its parents that have not been visited. */
static int walk_visit(struct walk *w, struct level *l, struct err *e)
{
	char saved;
	int rc;

	if (l->visited)
		return 0;
	rc = walk_visit(w, l->parent, e);
	if (rc < 0)
		return rc;
	l->visited = true;
	l->file.path = w->path.p;
	saved = w->path.p[l->path_len];
	w->path.p[l->path_len] = '\0';
	rc = w->visit(w->arg, &l->file, e);
	w->path.p[l->path_len] = saved;
	return rc;
}

static int walk_directory(struct walk *w, struct level *l, bool selected, struct err *e);

static int walk_file(struct walk *w, struct level *l, struct err *e)
{
	const struct path_patterns *include = l->parent->include, *exclude = l->parent->exclude;
	const char *path = w->path.p;
	bool included = !include || path_patterns_match(include, path);
	bool excluded = exclude && path_patterns_match(exclude, path);
	bool selected = included && !excluded;
	int rc;

	if (!included && !path_patterns_vary_below(include, path))
		return 0;
	if (excluded && !path_patterns_vary_below(exclude, path))
		return 0;
	if (fstatat(l->file.dir, l->file.name, &l->file.st, AT_SYMLINK_NOFOLLOW) < 0)
		return errno == ENOENT || !selected ? 0 : err_sys(e, "cannot read %.300s", path);
	if (selected && l->depth > LIMIT_SYNC_DEPTH)
		return err_set(e, -ENAMETOOLONG, "%.300s is more than %d directories deep", path,
			       LIMIT_SYNC_DEPTH);
	rc = selected ? walk_visit(w, l, e) : 0;
	if (rc < 0 || !S_ISDIR(l->file.st.st_mode) || l->depth > LIMIT_SYNC_DEPTH)
		return rc;
	l->include = include && path_patterns_vary_below(include, path) ? include : NULL;
	l->exclude = exclude && path_patterns_vary_below(exclude, path) ? exclude : NULL;
	return walk_directory(w, l, selected, e);
}

static int walk_directory(struct walk *w, struct level *l, bool selected, struct err *e)
{
	auto_close int fd = open_below_mounts(l->file.dir, l->file.name, O_RDONLY | O_DIRECTORY);
	auto_dir_names names = {0};
	int rc = fd < 0 ? fd : dir_names_read(fd, LIMIT_SYNC_LIST, &names);

	if (rc == -ENOENT || (rc == -EACCES && !selected))
		return 0;
	if (rc < 0)
		return err_code(e, rc, "cannot read directory %.300s", l->depth ? w->path.p : ".");
	for (size_t i = 0; rc == 0 && i < names.n; i++) {
		struct level child = {.parent = l,
				      .file = {.dir = fd, .name = names.v[i]},
				      .depth = l->depth + 1};

		buf_cut(&w->path, l->path_len);
		if (l->depth)
			(void)buf_addc(&w->path, '/');
		if (buf_adds(&w->path, names.v[i]) < 0)
			return err_set(e, -ENAMETOOLONG, "a path in %.300s is too long", w->path.p);
		child.path_len = w->path.len;
		rc = walk_file(w, &child, e);
	}
	return rc;
}

static int include_compile(int root, const struct filesync_filter *filter,
			   struct path_patterns **ret, struct err *e)
{
	CLEANUP(strs_done) struct strs patterns = {0};

	/* As in fsutil, a path that leads to the root lifts only its own restriction. */
	if (!sync_follow(root, &filter->follow, &patterns))
		strs_done(&patterns);
	STRS_EACH (pattern, &filter->include)
		strs_add(&patterns, pattern);
	return patterns.n ? path_patterns_new(&patterns, ret, e) : 0;
}

int sync_walk(int root, const struct filesync_filter *filter,
	      int (*visit)(void *arg, const struct sync_file *file, struct err *e), void *arg,
	      struct err *e)
{
	struct walk w = {.path = BUF_INIT(PATH_MAX - 1), .visit = visit, .arg = arg};
	struct level top = {.file = {.dir = root, .name = ""}, .visited = true};
	auto_path_patterns *include = NULL;
	auto_path_patterns *exclude = NULL;
	int rc = filter ? include_compile(root, filter, &include, e) : 0;

	if (rc == 0 && filter && filter->exclude.n)
		rc = path_patterns_new(&filter->exclude, &exclude, e);
	top.include = include;
	top.exclude = exclude;
	if (rc == 0)
		rc = walk_directory(&w, &top, true, e);
	buf_done(&w.path);
	return rc;
}
