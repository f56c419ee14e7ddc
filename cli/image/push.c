/*
 * `push`: uploading an image to its registry.
 */
#include "base/mem.h"
#include "cli/call.h"
#include "cli/image/image_name.h"
#include "cli/image/transfer.h"

#define TAG_DEFAULT "latest"

static int push_from_flags(struct cli *c, const struct flags *f, const struct image_name *name,
			   struct err *e)
{
	bool all = flag_true(f, "all-tags"), quiet = flag_true(f, "quiet");
	const char *tag = name->tag ? name->tag : TAG_DEFAULT;
	auto_buf path = CALL_PATH;
	int rc;

	if (name->digest)
		return err_set(e, -EINVAL, "cannot push a digest reference");
	if (all && name->tag)
		return err_set(e, -EINVAL, "tag can't be used with --all-tags/-a");
	if (!all && !name->tag && !quiet)
		(void)fprintf(c->out, "Using default tag: " TAG_DEFAULT "\n");
	path_add(&path, "/images/%/push", name->repository);
	path_query(&path, "tag", all ? "" : tag);
	rc = transfer_call(c, buf_text(&path), name->server, quiet ? NULL : c->out, e);
	if (rc == 0 && quiet)
		(void)fprintf(c->out, "%s%s%s\n", name->whole, all ? "" : ":", all ? "" : tag);
	return rc;
}

int cli_push(struct cli *c, const struct flags *f)
{
	struct image_name name;
	struct err e = ERR_INIT;
	int rc;

	image_name_read(f->args[0], &name);
	rc = push_from_flags(c, f, &name, &e);
	image_name_done(&name);
	return rc < 0 ? cli_fail(c, &e) : 0;
}
