/*
 * Finding the files that a build's paths lead to. See follow.h.
 */
#include "base/filesync/follow.h"

#include <fcntl.h>
#include <limits.h>
#include <string.h>

#include "base/filesync/filesync.h"
#include "base/fs/below.h"
#include "base/limits/build/source.h"
#include "base/path/path_pattern.h"
#include "base/tar/tar_extract.h"

#define LINK_HOPS 40 /* as in the kernel; a longer chain cannot be resolved anyway */

struct follow {
	int root;
	struct strs *patterns;
	struct strs expanded; /* the patterns whose links are already included */
	bool all;
};

static void follow_pattern(struct follow *f, const char *pattern, unsigned hops);

static void follow_include(struct follow *f, const char *pattern)
{
	f->all = f->all || !*pattern || f->patterns->n >= LIMIT_SYNC_FOLLOW;
	if (!f->all && !strs_has(f->patterns, pattern))
		strs_add(f->patterns, pattern);
}

/* Includes the link `path` in `dir`, and continues with `rest` at its target. */
static void follow_link(struct follow *f, const char *dir, const char *path, const char *target,
			const char *rest, unsigned hops)
{
	auto_free char *joined = xasprintf("%s/%s", *target == '/' ? "" : dir, target);
	auto_free char *link = filesync_literal(path), *base = NULL, *next = NULL;
	auto_buf clean = BUF_INIT(strlen(joined));

	(void)tar_path_clean(joined, &clean);
	base = filesync_literal(buf_text(&clean));
	next = xasprintf("%s/%s", base, rest);
	follow_include(f, link);
	if (hops < LINK_HOPS)
		follow_pattern(f, next, hops + 1);
}

/* Looks for links along `pattern`, starting in the directory `dir`. */
static void follow_below(struct follow *f, const char *dir, const char *pattern, unsigned hops)
{
	size_t n = strcspn(pattern, "/");
	auto_free char *first = xstrndup(pattern, n), *target = xmalloc(PATH_MAX);
	const char *rest = pattern + n + (pattern[n] == '/');
	bool literal = !strpbrk(first, "*?[\\");
	auto_close int fd =
		open_below_mounts(f->root, dir, (literal ? O_PATH : O_RDONLY) | O_DIRECTORY);
	auto_dir_names names = {0};
	struct strs candidates = {&first, 1};

	/* The walk reports a directory that cannot be read. */
	if (fd < 0 || (!literal && dir_names_read(fd, LIMIT_SYNC_LIST, &names) < 0))
		return;
	if (!literal)
		candidates = (struct strs){names.v, names.n};
	STRS_EACH (name, &candidates) {
		auto_free char *path = NULL;
		ssize_t len;

		if (f->all || (!literal && !path_name_matches(first, name)))
			continue;
		path = xasprintf("%s%s%s", dir, *dir ? "/" : "", name);
		len = readlinkat(fd, name, target, PATH_MAX - 1);
		if (len > 0) {
			target[len] = '\0';
			follow_link(f, dir, path, target, rest, hops);
		} else if (*rest) {
			follow_below(f, path, rest, hops);
		}
	}
}

static void follow_pattern(struct follow *f, const char *pattern, unsigned hops)
{
	auto_buf clean = BUF_INIT(strlen(pattern));

	(void)tar_path_clean(pattern, &clean);
	follow_include(f, buf_text(&clean));
	if (f->all || strs_has(&f->expanded, clean.p))
		return;
	strs_add(&f->expanded, clean.p);
	follow_below(f, "", clean.p, hops);
}

bool sync_follow(int root, const struct strs *paths, struct strs *ret)
{
	struct follow f = {.root = root, .patterns = ret};

	STRS_EACH (path, paths)
		follow_pattern(&f, path, 0);
	strs_done(&f.expanded);
	return !f.all;
}
