/*
 * `service promote`: promotes a service's canaries and waits for the rest of its update.
 */
#include "cli/call.h"
#include "cli/service/progress.h"

int cli_service_promote(struct cli *c, const struct flags *f)
{
	struct progress_options options = progress_options_of(f, false);
	auto_buf path = CALL_PATH;
	struct err e = ERR_INIT;

	path_add(&path, "/services/%/promote", f->args[0]);
	if (call_do(c, "POST", buf_text(&path), NULL, &e) < 0)
		return cli_fail(c, &e);
	(void)fprintf(c->out, "%s\n", f->args[0]);
	return progress_watch(c, f->args[0], &options);
}
