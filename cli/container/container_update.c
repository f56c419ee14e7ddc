/*
 * `update`: changing the resource limits and restart policy of existing containers.
 */
#include "base/mem.h"
#include "cli/call.h"
#include "cli/container/container_flags.h"
#include "cli/message.h"

struct update_result {
	struct strs warnings;
};
static const struct field update_result_fields[] = {
	FIELD_STRS(struct update_result, 0, warnings, "Warnings", 0),
};
static TABLE_DEFINE(update_result, update_result_fields);

static int update_one(struct cli *c, const char *name, const struct buf *body, struct err *e)
{
	auto_buf path = CALL_PATH;
	struct update_result result = {0};
	int rc;

	path_add(&path, "/containers/%/update", name);
	rc = call_read(c, "POST", buf_text(&path), body, &update_result_table, &result, e);
	STRS_EACH (warning, &result.warnings)
		cli_message(c, "WARNING: %s", warning);
	table_done(&update_result_table, &result);
	return rc;
}

int cli_container_update(struct cli *c, const struct flags *f)
{
	struct host_config changes = {0};
	auto_buf body = BUF_INIT(0);
	struct err e = ERR_INIT;
	int status = 0;
	int rc = container_limits_fill(f, &changes, &e);

	if (rc == 0)
		rc = call_body(&host_config_table, &changes, &body, &e);
	table_done(&host_config_table, &changes);
	if (rc < 0)
		return cli_fail(c, &e);
	for (size_t i = 0; i < f->n_args; i++) {
		e = ERR_INIT;
		if (update_one(c, f->args[i], &body, &e) < 0)
			status = cli_fail(c, &e);
		else
			(void)fprintf(c->out, "%s\n", f->args[i]);
	}
	return status;
}
