/*
 * `pull`. See pull.h.
 */
#include "cli/image/pull.h"

#include "base/mem.h"
#include "cli/call.h"
#include "cli/image/image_name.h"
#include "cli/image/transfer.h"

#define TAG_DEFAULT "latest"

/* Pulls `tag`, or all tags if it is NULL. */
static int pull(struct cli *c, const struct image_name *name, const char *tag, const char *platform,
		FILE *out, struct err *e)
{
	auto_buf path = CALL_PATH;

	path_add(&path, "/images/create");
	path_query(&path, "fromImage", name->repository);
	if (tag)
		path_query(&path, "tag", tag);
	if (platform && *platform)
		path_query(&path, "platform", platform);
	return transfer_call(c, buf_text(&path), name->server, out, e);
}

static const char *tag_of(const struct image_name *name)
{
	return name->digest ? name->digest : name->tag ? name->tag : TAG_DEFAULT;
}

int image_pull(struct cli *c, const char *ref, const char *platform, FILE *out, struct err *e)
{
	struct image_name name;
	int rc;

	image_name_read(ref, &name);
	rc = pull(c, &name, tag_of(&name), platform, out, e);
	image_name_done(&name);
	return rc;
}

static int pull_from_flags(struct cli *c, const struct flags *f, const struct image_name *name,
			   struct err *e)
{
	bool all = flag_true(f, "all-tags"), quiet = flag_true(f, "quiet");
	int rc;

	if (all && (name->tag || name->digest))
		return err_set(e, -EINVAL, "tag can't be used with --all-tags/-a");
	if (!all && !quiet && !name->tag && !name->digest)
		(void)fprintf(c->out, "Using default tag: " TAG_DEFAULT "\n");
	rc = pull(c, name, all ? NULL : tag_of(name), flag_text(f, "platform"),
		  quiet ? NULL : c->out, e);
	if (rc < 0)
		return rc;
	if (all)
		(void)fprintf(c->out, "%s\n", name->whole);
	else
		(void)fprintf(c->out, "%s%c%s\n", name->whole, name->digest ? '@' : ':',
			      tag_of(name));
	return 0;
}

int cli_pull(struct cli *c, const struct flags *f)
{
	struct image_name name;
	struct err e = ERR_INIT;
	int rc;

	image_name_read(f->args[0], &name);
	rc = pull_from_flags(c, f, &name, &e);
	image_name_done(&name);
	return rc < 0 ? cli_fail(c, &e) : 0;
}
