/*
 * Fetches the swarm's default for shoal.publish.on. See publish_default.h.
 */
#include "cli/publish_default.h"

#include "base/str.h"
#include "cli/call.h"
#include "cli/views.h"

/* GET /swarm has the default too, but also the join tokens, and is therefore audited. */
int publish_default_get(struct cli *c, char **ret, struct err *e)
{
	auto_buf path = CALL_PATH;
	json_auto_t *info = NULL;
	int rc;

	path_add(&path, "/info");
	rc = call_json(c, buf_text(&path), 0, &info, e);
	str_set(ret,
		json_string_value(view_at(info, "Swarm.Cluster.Spec.ServiceDefaults.PublishOn")));
	return rc;
}
