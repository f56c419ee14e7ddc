/*
 * `commit`: creating an image from a container's changes.
 */
#include "base/mem.h"
#include "cli/call.h"

struct commit_made {
	char *id;
};
#define T struct commit_made
static const struct field commit_made_fields[] = {
	FIELD_STR(T, 0, id, "Id", 0),
};
#undef T
static TABLE_DEFINE(commit_made, commit_made_fields);

static void text_add(struct buf *path, const char *name, const char *text)
{
	if (text && *text)
		path_query(path, name, text);
}

int cli_commit(struct cli *c, const struct flags *f)
{
	struct commit_made made = {0};
	auto_buf path = CALL_PATH;
	struct err e = ERR_INIT;
	int rc;

	path_add(&path, "/commit");
	path_query(&path, "container", f->args[0]);
	text_add(&path, "repo", f->n_args > 1 ? f->args[1] : NULL);
	text_add(&path, "author", flag_text(f, "author"));
	text_add(&path, "comment", flag_text(f, "message"));
	if (flag_is_set(f, "pause") && !flag_true(f, "pause"))
		path_query(&path, "pause", "0");
	STRS_EACH (change, flag_list(f, "change"))
		path_query(&path, "changes", change);
	rc = call_read(c, "POST", buf_text(&path), NULL, &commit_made_table, &made, &e);
	if (rc == 0)
		(void)fprintf(c->out, "%s\n", made.id ? made.id : "");
	table_done(&commit_made_table, &made);
	return rc < 0 ? cli_fail(c, &e) : 0;
}
