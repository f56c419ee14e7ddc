/*
 * Error reporting for commands. See cli.h.
 */
#include "cli/cli.h"

#include "base/mem.h"
#include "cli/text.h"

int cli_fail(struct cli *c, const struct err *e)
{
	auto_free char *text = text_plain_lines(err_text(e));

	(void)fprintf(c->err, "%s\n", text);
	return 1;
}
