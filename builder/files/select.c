/*
 * Wildcards, --parents and --exclude. See select.h.
 */
#include "builder/files/select.h"

#include <fcntl.h>
#include <string.h>

#include "base/fs/below.h"
#include "base/limits/copy.h"
#include "builder/files/root.h"
#include "runtime/container/root/path.h"

#define PIVOT "/./" /* --parents keeps the directories that follow it */

struct selector {
	const struct files_selection *s;
	struct path_patterns *include, *exclude;
	size_t names_bytes; /* of the directories that wildcards are being matched in */
};

static void selector_done(struct selector *x)
{
	path_patterns_free(x->include);
	path_patterns_free(x->exclude);
}

static int select_failed(const char *path, int code, struct err *e)
{
	if (code == -ENOENT || code == -ENOTDIR)
		return err_set(e, -ENOENT, "\"/%.300s\": not found", path);
	return err_code(e, code, "cannot read /%.300s", path);
}

static int select_one(const struct selector *x, const char *path, struct err *e)
{
	struct files_match m = {.root = x->s->root,
				.path = path,
				.include = x->include,
				.exclude = x->exclude,
				.cancel = x->s->cancel};
	auto_free char *real = NULL;
	auto_close int fd = -1;
	int rc = root_resolve(m.root, path, &real, e);

	if (rc < 0)
		return rc;
	fd = root_open(m.root, real, O_PATH);
	if (fd < 0 || fstat(fd, &m.st) < 0)
		return select_failed(path, fd < 0 ? fd : -errno, e);
	m.real = real;
	return x->s->each(x->s->arg, &m, e);
}

static int select_names(const struct selector *x, const char *real, struct dir_names *ret)
{
	auto_close int dir = root_open(x->s->root, real, O_PATH | O_DIRECTORY);

	return dir < 0 ? dir : dir_names_read(dir, LIMIT_COPY_NAMES - x->names_bytes, ret);
}

/*
 * Matches `pattern` in the directory `below` of `base`, the real path before the first wildcard.
 * From there on, only a link in the last component is followed.
 */
static int select_wildcards(struct selector *x, const char *base, const char *below,
			    const char *pattern, struct err *e)
{
	size_t n = strcspn(pattern, "/");
	auto_free char *first = xstrndup(pattern, n), *dir = root_join(base, below);
	auto_dir_names names = {0};
	int rc = select_names(x, dir, &names);

	if (rc == -ENOTDIR || rc == -ELOOP)
		return 0;
	if (rc < 0)
		return select_failed(dir, rc, e);
	x->names_bytes += names.text.len;
	for (size_t i = 0; rc == 0 && i < names.n; i++) {
		rc = cancel_check(x->s->cancel, e);
		if (rc < 0 || !path_name_matches(first, names.v[i]))
			continue;
		auto_free char *next = root_join(below, names.v[i]), *path = root_join(base, next);

		if (pattern[n])
			rc = select_wildcards(x, base, next, pattern + n + 1, e);
		else if (!path_patterns_match(x->exclude, next))
			rc = select_one(x, path, e);
	}
	x->names_bytes -= names.text.len;
	return rc;
}

static int select_path(struct selector *x, const char *path, struct err *e)
{
	const char *pattern = path;
	auto_free char *plain = NULL, *base = NULL;
	int rc;

	if (!x->s->copy || !path_has_wildcards(path))
		return select_one(x, path, e);
	for (const char *slash; (slash = strchr(pattern, '/')); pattern = slash + 1) {
		auto_free char *name = xstrndup(pattern, (size_t)(slash - pattern));

		if (path_has_wildcards(name))
			break;
	}
	plain = xstrndup(path, (size_t)(pattern - path));
	rc = root_resolve(x->s->root, plain, &base, e);
	return rc < 0 ? rc : select_wildcards(x, base, "", pattern, e);
}

/* Selects the directory before the pivot, with the rest of the path as a filter. */
static int select_parents(struct selector *x, struct err *e)
{
	const char *text = x->s->path, *pivot = strstr(text, PIVOT);
	auto_free char *head = xstrndup(text, pivot ? (size_t)(pivot - text) : 0);
	auto_free char *top = root_clean(head), *tail = root_clean(pivot ? pivot : text);
	auto_free char *pattern = xasprintf("%s%s", *tail == '!' ? "\\" : "", tail);
	int rc = *tail ? path_patterns_new(&(struct strs){&pattern, 1}, &x->include, e) : 0;

	if (rc == 0 && !path_has_wildcards(text) && !strchr(text, '\\')) {
		auto_free char *whole = root_join(top, tail);
		auto_close int fd = path_open(x->s->root, whole, O_PATH | O_NOFOLLOW, 0);

		rc = fd < 0 ? select_failed(whole, fd, e) : 0;
	}
	return rc < 0 ? rc : select_path(x, top, e);
}

int files_select(const struct files_selection *s, struct err *e)
{
	CLEANUP(selector_done) struct selector x = {.s = s};
	auto_free char *path = root_clean(s->path);
	int rc = s->copy ? path_patterns_new(&s->copy->exclude, &x.exclude, e) : 0;

	if (rc < 0)
		return rc;
	return s->copy && s->copy->parents ? select_parents(&x, e) : select_path(&x, path, e);
}
