/*
 * Merging directories. See merged.h.
 *
 * This follows "whiteouts and opaque directories" in the kernel's overlayfs documentation.
 */
#include "runtime/image/layer/merged.h"

#include <dirent.h>
#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>

#include "base/fs/lookup.h"
#include "runtime/image/layer/tree_impl.h"

/* A directory entry in one root. */
struct layer_entry {
	char *name;
	size_t order; /* the root's position in the view */
	enum { ENTRY_FILE, ENTRY_DIR, ENTRY_WHITEOUT } type;
};
struct layer_entries {
	LIST_OF(struct layer_entry) list;
	size_t capacity;
};

static void entries_add(struct layer_entries *all, const struct layer_entry *s)
{
	if (all->list.n == all->capacity) {
		all->capacity = MAX_OF(2 * all->capacity, (size_t)64);
		all->list.v = xreallocarray(all->list.v, all->capacity, sizeof *all->list.v);
	}
	all->list.v[all->list.n++] = *s;
}

/* Determines the entry's type. Returns 1, 0 if it no longer exists, or -errno. */
static int entry_classify(int dir, const struct dirent *d, struct layer_entry *ret)
{
	struct stat st;

	if (d->d_type == DT_UNKNOWN || d->d_type == DT_CHR) {
		if (fstatat(dir, d->d_name, &st, AT_SYMLINK_NOFOLLOW) < 0)
			return errno == ENOENT ? 0 : -errno;
		ret->type = tree_is_whiteout(&st) ? ENTRY_WHITEOUT
			    : S_ISDIR(st.st_mode) ? ENTRY_DIR
						  : ENTRY_FILE;
	} else {
		ret->type = d->d_type == DT_DIR ? ENTRY_DIR : ENTRY_FILE;
	}
	return 1;
}

/* Adds the entries of one directory, and closes `fd`. */
static int entries_read(int fd, const char *path, size_t order, struct layer_entries *all,
			struct err *e)
{
	DIR *dir = fdopendir(fd);
	int rc = 0;

	if (!dir) {
		rc = err_sys(e, "cannot read directory /%s", path);
		close(fd);
		return rc;
	}
	for (const struct dirent *d; rc >= 0 && (d = dir_next(dir, &rc));) {
		struct layer_entry s = {.order = order};

		rc = entry_classify(fd, d, &s);
		if (rc <= 0)
			continue;
		s.name = xstrdup(d->d_name);
		entries_add(all, &s);
	}
	closedir(dir);
	return rc < 0 ? err_code(e, rc, "cannot read directory /%s", path) : 0;
}

static int by_name(const void *a, const void *b)
{
	const struct layer_entry *x = a, *y = b;
	int order = strcmp(x->name, y->name);

	return order ? order : x->order < y->order ? -1 : 1;
}

/* Merges `n` entries with the same name, topmost first. */
static void name_merge(const struct merged_view *view, struct layer_entry *s, size_t n,
		       struct merged_name *ret)
{
	*ret = (struct merged_name){.name = TAKE_PTR(s->name),
				    .root = view->root[s->order],
				    .whiteout = s->type == ENTRY_WHITEOUT};
	if (s->type != ENTRY_DIR)
		return;
	ret->below = xcalloc(1, sizeof *ret->below);
	for (size_t i = 0; i < n && s[i].type == ENTRY_DIR; i++)
		ret->below->root[ret->below->n++] = view->root[s[i].order];
}

static void names_merge(const struct merged_view *view, struct layer_entries *all, bool whiteouts,
			struct merged_names *ret)
{
	size_t n = all->list.n;

	if (n == 0)
		return;
	qsort(all->list.v, n, sizeof *all->list.v, by_name);
	ret->v = xcalloc(n, sizeof *ret->v);
	for (size_t i = 0, next; i < n; i = next) {
		struct layer_entry *s = &all->list.v[i];

		for (next = i + 1; next < n && strcmp(all->list.v[next].name, s->name) == 0;)
			next++;
		if (s->type != ENTRY_WHITEOUT || whiteouts)
			name_merge(view, s, next - i, &ret->v[ret->n++]);
	}
}

int merged_read(const int *roots, const struct merged_view *view, const char *path, bool whiteouts,
		struct merged_names *ret, bool *ret_opaque, struct err *e)
{
	struct layer_entries all = {0};
	int opaque = 0, rc = 0;

	*ret = (struct merged_names){0};
	for (size_t i = 0; rc == 0 && i < view->n && !opaque; i++) {
		int fd = open_below(roots[view->root[i]], path, O_RDONLY | O_DIRECTORY);

		if (fd == -ENOENT || fd == -ENOTDIR || fd == -ELOOP)
			continue; /* removed or replaced since its parent was read */
		opaque = fd < 0 ? fd : tree_is_opaque(fd);
		if (opaque < 0) {
			rc = err_code(e, opaque, "cannot open directory /%s", path);
			fd_close_at(&fd);
			break;
		}
		if (i == 0 && ret_opaque)
			*ret_opaque = opaque;
		rc = entries_read(fd, path, i, &all, e);
	}
	if (rc == 0)
		names_merge(view, &all, whiteouts, ret);
	LIST_EACH (s, &all.list)
		free(s->name);
	free(all.list.v);
	return rc;
}

void merged_names_done(struct merged_names *names)
{
	for (size_t i = 0; i < names->n; i++) {
		free(names->v[i].name);
		free(names->v[i].below);
	}
	free(names->v);
	*names = (struct merged_names){0};
}
