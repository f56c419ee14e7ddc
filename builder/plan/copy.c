/*
 * The COPY and ADD instructions.
 */
#include <string.h>

#include "base/limits/build/language.h"
#include "builder/common/url.h"
#include "builder/dockerfile/reader.h"
#include "builder/plan/planner.h"

#define MODE_MAX 07777
#define COMMIT_LEN_MAX 64 /* hex digits of a git commit ID */

struct copying {
	struct planner *p;
	const struct draft *d;
	const struct instruction *in;
	struct plan_copy *copy;
	const char *from;
	char *checksum;
	bool keep_git_dir, unpack_local, unpack_remote;
	struct buf history;
};

int heredoc_name_check(const struct heredoc *doc, struct err *e)
{
	if (!strchr(doc->name, '/') && strcmp(doc->name, ".") != 0 && strcmp(doc->name, "..") != 0)
		return 0;
	return err_set(e, -EINVAL,
		       "the heredoc %.100s needs a name that is a file name, such as EOF",
		       doc->name);
}

/* Expands the value of a flag. Sets `*ret` to NULL if it is absent or empty. */
static int flag_expand(struct copying *c, const char *name, char **ret)
{
	int rc = planner_expand(c->p, str_or_empty(instruction_flag(c->in, name)), ret);

	if (!str_is_set(*ret))
		str_set(ret, NULL);
	return rc;
}

/* Catches most mistakes early. The details of a symbolic mode are checked when it is applied. */
static int chmod_check(const char *mode, struct err *e)
{
	if (!mode[strspn(mode, "01234567")] && strtoul(mode, NULL, 8) <= MODE_MAX)
		return 0;
	if (!mode[strspn(mode, "ugoa+-=rwxXst,")] && strpbrk(mode, "+-="))
		return 0;
	return err_set(e, -EINVAL,
		       "invalid chmod parameter: '%.60s'; write an octal mode up to 7777, or a "
		       "symbolic one such as u+x",
		       mode);
}

static int flags_read(struct copying *c)
{
	struct plan_copy *copy = c->copy;
	int rc = flag_expand(c, "chown", &copy->chown);

	if (rc == 0)
		rc = flag_expand(c, "chmod", &copy->chmod);
	if (rc == 0 && copy->chmod)
		rc = chmod_check(copy->chmod, c->p->e);
	if (rc == 0)
		rc = flag_expand(c, "checksum", &c->checksum);
	if (rc == 0 && c->checksum && c->in->args.n > 2)
		rc = err_set(
			c->p->e, -EINVAL,
			"checksum can't be specified for multiple sources; use one ADD for each");
	c->from = instruction_flag(c->in, "from");
	c->keep_git_dir = instruction_switch(c->in, "keep-git-dir", false);
	c->unpack_local = instruction_switch(c->in, "unpack", c->in->keyword == KEYWORD_ADD);
	c->unpack_remote = instruction_switch(c->in, "unpack", false);
	copy->link = instruction_switch(c->in, "link", false);
	copy->parents = instruction_switch(c->in, "parents", false);
	STRS_EACH (flag, &c->in->flags)
		if (flag_value(flag, "exclude"))
			strs_add(&copy->exclude, flag_value(flag, "exclude"));

	(void)buf_addf(&c->history, "%s%s", keyword_name(c->in->keyword),
		       copy->parents ? " --parents" : "");
	if (copy->chown)
		(void)buf_addf(&c->history, " --chown=%s", copy->chown);
	if (copy->chmod)
		(void)buf_addf(&c->history, " --chmod=%s", copy->chmod);
	return rc;
}

static int checksum_check(const char *checksum, bool git, struct err *e)
{
	size_t n = strspn(checksum, "0123456789abcdefABCDEF");

	if (git && (checksum[n] || n > COMMIT_LEN_MAX))
		return err_set(
			e, -EINVAL,
			"invalid checksum \"%.140s\"; for a git repository, give a commit ID",
			checksum);
	if (!git && !digest_valid(checksum))
		return err_set(
			e, -EINVAL,
			"invalid or unsupported checksum \"%.140s\"; write sha256: followed by "
			"64 lowercase hex digits",
			checksum);
	return 0;
}

static int remote_add(struct copying *c, char *url)
{
	bool git = plan_is_git_url(url);
	auto_free char *shown = url_redact(url);
	auto_free char *filename = git ? NULL : url_filename(url, "__unnamed__");
	const struct plan_source source = {
		.kind = git ? PLAN_GIT : PLAN_URL,
		.location = url,
		.filename = filename,
		.checksum = c->checksum,
		.keep_git_dir = git && c->keep_git_dir,
	};
	struct plan_copy_item *item = LIST_ADD(&c->copy->items);
	int rc = c->checksum ? checksum_check(c->checksum, git, c->p->e) : 0;

	if (c->in->keyword == KEYWORD_COPY)
		return err_set(c->p->e, -EINVAL, "source can't be a %s for COPY; use ADD",
			       git ? "git ref" : "URL");
	(void)buf_addf(&c->history, " %s", shown);
	/* A download is the only file of its source, and its name may contain wildcards. */
	item->path = xstrdup(git ? "/" : "*");
	item->unpack = !git && c->unpack_remote;
	return rc < 0 ? rc : source_add(c->p, &source, &item->input);
}

static int checksum_refuse(const struct copying *c)
{
	return c->checksum ? err_set(c->p->e, -EINVAL, "checksum requires HTTP(S) or Git sources")
			   : 0;
}

static int path_add(struct copying *c, const char *word)
{
	auto_free char *path = NULL;
	struct plan_input input;
	int rc = planner_expand(c->p, word, &path);

	if (rc < 0)
		return rc;
	if (url_is_http(path) || plan_is_git_url(path))
		return remote_add(c, path);
	(void)buf_addf(&c->history, " %s", path);
	rc = checksum_refuse(c);
	if (rc == 0)
		rc = input_find(c->p, c->d, c->from, &input);
	if (rc != 0)
		return rc;
	input_read(c->p, input, path);
	*LIST_ADD(&c->copy->items) = (struct plan_copy_item){
		.input = input,
		.path = xstrdup(*path ? path : "/"),
		.unpack = c->unpack_local,
	};
	return 0;
}

static int heredoc_add(struct copying *c, const struct heredoc *doc)
{
	struct plan_file *file = &LIST_ADD(&c->copy->items)->file;
	auto_free char *text = heredoc_text(doc);
	int rc = checksum_refuse(c);

	if (rc == 0)
		rc = heredoc_name_check(doc, c->p->e);
	if (rc < 0)
		return rc;
	(void)buf_addf(&c->history, " <<%s", doc->name);
	file->name = xstrdup(doc->name);
	if (doc->expand)
		return words_expand(&c->p->lexer, text, WORDS_HEREDOC, &file->content, c->p->e);
	file->content = TAKE_PTR(text);
	return 0;
}

static int dest_set(struct copying *c)
{
	auto_free char *written = NULL, *clean = NULL;
	int rc = planner_expand(c->p, c->in->args.v[c->in->args.n - 1], &written);
	const char *last;
	bool is_dir;

	if (rc < 0)
		return rc;
	last = strrchr(written, '/') ? strrchr(written, '/') + 1 : written;
	is_dir = !*last || strcmp(last, ".") == 0 || strcmp(last, "..") == 0;
	clean = config_path(c->d->stage.config.config.working_dir, written);
	c->copy->dest = xasprintf("%s%s", clean, is_dir && clean[1] ? "/" : "");
	(void)buf_addf(&c->history, " %s # buildkit", written);
	return 0;
}

int copy_plan(struct planner *p, struct draft *d, const struct instruction *in,
	      struct plan_step *step)
{
	struct copying c = {.p = p, .d = d, .in = in, .history = BUF_INIT(LIMIT_PLAN_BYTES)};
	size_t next_doc = 0;
	const char *chown;
	int rc;

	step->copy = c.copy = xcalloc(1, sizeof *c.copy);
	c.copy->classic = p->request->classic;
	rc = flags_read(&c);
	chown = str_or_empty(c.copy->chown);
	c.copy->same_group =
		c.copy->classic && !strchr(chown, ':') && chown[strspn(chown, "0123456789")];
	/* As in BuildKit, heredocs come after all other sources. */
	for (size_t i = 0; rc == 0 && i < in->args.n - 1; i++) {
		if (next_doc < in->heredocs.n && in->heredocs.v[next_doc].arg == i)
			next_doc++;
		else
			rc = path_add(&c, in->args.v[i]);
	}
	for (size_t i = 0; rc == 0 && i < in->heredocs.n; i++)
		rc = heredoc_add(&c, &in->heredocs.v[i]);
	if (rc == 0)
		rc = dest_set(&c);
	step->history = xstrdup(buf_text(&c.history));
	buf_done(&c.history);
	free(c.checksum);
	return rc;
}
