/*
 * Asking the user to confirm a removal or a loss. See confirm.h.
 */
#include "cli/confirm.h"

#include <string.h>

bool cli_confirmed(struct cli *c, const char *prompt)
{
	char answer[16] = "";

	(void)fprintf(c->out, "%s\nAre you sure you want to continue? [y/N] ", prompt);
	(void)fflush(c->out);
	return fgets(answer, sizeof answer, stdin) && strchr("yY", *answer) &&
	       strchr("\r\n", answer[1]);
}
