/*
 * `stop`, `restart`, `pause`, `unpause`, `kill` and `rm`: one request per container.
 */
#include "cli/call.h"
#include "cli/each.h"

int cli_stop(struct cli *c, const struct flags *f)
{
	auto_buf q = CALL_PATH;

	each_flag(&q, f, "signal", "signal");
	each_flag(&q, f, "timeout", "t");
	return each_argument(c, f, "POST", "/containers/%/stop", each_query(&q));
}

int cli_restart(struct cli *c, const struct flags *f)
{
	auto_buf q = CALL_PATH;

	each_flag(&q, f, "signal", "signal");
	each_flag(&q, f, "timeout", "t");
	return each_argument(c, f, "POST", "/containers/%/restart", each_query(&q));
}

int cli_pause(struct cli *c, const struct flags *f)
{
	return each_argument(c, f, "POST", "/containers/%/pause", NULL);
}

int cli_unpause(struct cli *c, const struct flags *f)
{
	return each_argument(c, f, "POST", "/containers/%/unpause", NULL);
}

int cli_kill(struct cli *c, const struct flags *f)
{
	auto_buf q = CALL_PATH;

	each_flag(&q, f, "signal", "signal");
	return each_argument(c, f, "POST", "/containers/%/kill", each_query(&q));
}

int cli_rm(struct cli *c, const struct flags *f)
{
	auto_buf q = CALL_PATH;

	each_flag(&q, f, "force", "force");
	each_flag(&q, f, "link", "link");
	each_flag(&q, f, "volumes", "v");
	return each_argument(c, f, "DELETE", "/containers/%", each_query(&q));
}
