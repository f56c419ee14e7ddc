/*
 * Digests of the files that a step reads. See files.h.
 *
 * The digest covers a sequence of fields, each with a tag and a length, so that no two selections
 * give the same sequence. It is part of exported cache keys, and is the same on every host.
 */
#include <limits.h>
#include <stdio.h>
#include <string.h>

#include "base/tar/tar_walk.h"
#include "builder/files/files.h"
#include "builder/files/root.h"
#include "builder/files/walk.h"
#include "runtime/image/format/digest.h"

#define READ_BYTES (256u << 10)

struct summary {
	const struct build_tree *tree;
	const struct files_match *match;
	bool with_top; /* the metadata of a matching directory itself counts */
	struct digest *all, *content;
	struct tar_links links; /* of the current match, as in a copy */
	struct xattrs xattrs;
	char *block;
};

static void summary_add(struct summary *s, char tag, const void *p, size_t n)
{
	char head[32];

	digest_add(s->all, head, (size_t)snprintf(head, sizeof head, "%c%zu:", tag, n));
	digest_add(s->all, p, n);
}

static int summary_read(struct summary *s, const struct files_entry *f,
			char ret[DIGEST_TEXT_LEN + 1], struct err *e)
{
	auto_close int fd = files_entry_open(f, e);
	int rc = MIN_OF(fd, 0);
	ssize_t n = 0;

	while (rc == 0 && (n = read(fd, s->block, READ_BYTES)) > 0) {
		digest_add(s->content, s->block, (size_t)n);
		rc = cancel_check(s->match->cancel, e);
	}
	if (n < 0)
		rc = err_sys(e, "cannot read %.300s", f->name);
	digest_end(s->content, ret);
	return rc;
}

static int summary_content(struct summary *s, const struct files_entry *f, struct err *e)
{
	auto_free char *real = root_join(s->match->real, f->path);
	char digest[DIGEST_TEXT_LEN + 1];
	bool known = s->tree->file_digest && s->tree->file_digest(s->tree->arg, real, digest);
	int rc = known ? 0 : summary_read(s, f, digest, e);

	if (rc == 0)
		summary_add(s, 'c', digest, DIGEST_TEXT_LEN);
	return rc;
}

static int summary_visit(void *arg, const struct files_entry *f, struct err *e)
{
	struct summary *s = arg;
	const struct stat *st = &f->st;
	bool device = S_ISCHR(st->st_mode) || S_ISBLK(st->st_mode);
	const char *first = S_ISREG(st->st_mode) ? tar_links_note(&s->links, st, f->path) : NULL;
	char text[PATH_MAX];
	ssize_t n;
	int rc;

	summary_add(s, 'p', f->path, strlen(f->path));
	if (first) {
		summary_add(s, 'h', first, strlen(first));
		return 0;
	}
	if (!*f->path && S_ISDIR(st->st_mode) && !s->with_top)
		return 0;
	n = snprintf(text, sizeof text, "%o %u %u %llu", st->st_mode, st->st_uid, st->st_gid,
		     device ? (unsigned long long)st->st_rdev : 0);
	summary_add(s, 's', text, (size_t)n);
	if (S_ISLNK(st->st_mode)) {
		n = readlinkat(f->dir, f->name, text, sizeof text);
		if (n < 0)
			return err_sys(e, "cannot read symbolic link %.300s", f->path);
		summary_add(s, 'l', text, (size_t)n);
	}
	rc = files_entry_xattrs(f, &s->xattrs, e);
	LIST_EACH (x, &s->xattrs) {
		summary_add(s, 'x', x->name, strlen(x->name));
		summary_add(s, 'v', x->value, x->n);
	}
	return rc == 0 && S_ISREG(st->st_mode) ? summary_content(s, f, e) : rc;
}

static int summary_match(void *arg, const struct files_match *m, struct err *e)
{
	struct summary *s = arg;
	int rc;

	s->match = m;
	summary_add(s, 'm', m->path, strlen(m->path));
	rc = files_walk(m, &(struct files_visitor){.visit = summary_visit, .arg = s}, e);
	tar_links_done(&s->links);
	return rc;
}

static int summary_run(struct summary s, struct files_selection selection,
		       char ret[DIGEST_TEXT_LEN + 1], struct err *e)
{
	auto_digest *all = digest_new(), *content = digest_new();
	auto_free char *block = xmalloc(READ_BYTES);
	int rc;

	s.all = all;
	s.content = content;
	s.block = block;
	selection.root = s.tree->root;
	selection.each = summary_match;
	selection.arg = &s;
	rc = files_select(&selection, e);
	xattrs_done(&s.xattrs);
	if (rc == 0)
		digest_end(all, ret);
	return rc;
}

int files_digest_item(const struct build_job *job, const struct plan_copy *copy,
		      const struct plan_copy_item *item, const struct build_tree *tree,
		      char ret[DIGEST_TEXT_LEN + 1], struct err *e)
{
	const struct summary s = {.tree = tree};
	const struct files_selection selection = {
		.path = item->path, .copy = copy, .cancel = job->cancel};

	return summary_run(s, selection, ret, e);
}

int files_digest_path(const struct build_job *job, const char *path, const struct build_tree *tree,
		      char ret[DIGEST_TEXT_LEN + 1], struct err *e)
{
	const struct summary s = {.tree = tree, .with_top = true};

	return summary_run(s, (struct files_selection){.path = path, .cancel = job->cancel}, ret,
			   e);
}
