/*
 * `network connect` and `network disconnect`.
 */
#include "base/mem.h"
#include "cli/call.h"
#include "cli/spec/spec_parse.h"
#include "model/host/container.h"

/* Sends `request` and frees its contents. Returns the exit status. */
static int connect_post(struct cli *c, const struct flags *f, const char *pattern,
			struct network_connect *request)
{
	auto_buf path = CALL_PATH;
	auto_buf body = BUF_INIT(0);
	struct err e = ERR_INIT;
	int rc;

	request->container = xstrdup(f->args[1]);
	path_add(&path, pattern, f->args[0]);
	rc = call_body(&network_connect_table, request, &body, &e);
	if (rc == 0)
		rc = call_do(c, "POST", buf_text(&path), &body, &e);
	table_done(&network_connect_table, request);
	return rc < 0 ? cli_fail(c, &e) : 0;
}

int cli_network_connect(struct cli *c, const struct flags *f)
{
	struct network_connect request = {0};
	struct endpoint_settings *s = &request.endpoint;

	s->ipam = xcalloc(1, sizeof *s->ipam);
	s->ipam->ip4 = xstrdup(flag_text(f, "ip"));
	s->ipam->ip6 = xstrdup(flag_text(f, "ip6"));
	s->gw_priority = flag_get(f, "gw-priority")->number;
	STRS_EACH (address, flag_list(f, "link-local-ip"))
		strs_add(&s->ipam->link_local, address);
	STRS_EACH (alias, flag_list(f, "alias"))
		strs_add(&s->aliases, alias);
	STRS_EACH (link, flag_list(f, "link"))
		strs_add(&s->links, link);
	STRS_EACH (option, flag_list(f, "driver-opt"))
		label_put(&s->driver_opts, option);
	return connect_post(c, f, "/networks/%/connect", &request);
}

int cli_network_disconnect(struct cli *c, const struct flags *f)
{
	struct network_connect request = {.force = flag_true(f, "force")};

	return connect_post(c, f, "/networks/%/disconnect", &request);
}
