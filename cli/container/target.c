/*
 * Choosing between a container and a task. See target.h.
 */
#include "cli/container/target.h"

#include <string.h>

#include "base/mem.h"
#include "base/str.h"
#include "cli/call.h"
#include "cli/endpoint.h"
#include "cli/refusal.h"

#define SHORT_ID_LEN 12

/* Returns whether a service has exactly this name. The daemon also accepts the prefix of an ID. */
static bool service_is_named(struct cli *c, const char *name)
{
	json_auto_t *service = NULL;
	auto_buf path = CALL_PATH;

	path_add(&path, "/services/%", name);
	return call_json(c, buf_text(&path), 0, &service, &(struct err){0}) == 0 &&
	       str_same(
		       json_string_value(json_object_get(json_object_get(service, "Spec"), "Name")),
		       name);
}

/* Returns whether a service such as "db" could be mistaken for the beginning of a container's ID.
 */
static bool service_hides_prefix(struct cli *c, const char *name)
{
	auto_free char *whole = xasprintf("/%s", name);
	json_auto_t *container = NULL;
	auto_buf path = CALL_PATH;

	if (name[strspn(name, "0123456789abcdef")] || strlen(name) >= SHORT_ID_LEN ||
	    !service_is_named(c, name))
		return false;
	path_add(&path, "/containers/%/json", name);
	return call_json(c, buf_text(&path), 0, &container, &(struct err){0}) < 0 ||
	       !str_same(json_string_value(json_object_get(container, "Name")), whole);
}

/* Returns whether the caller has a deploy token, which is refused all containers. */
static bool caller_has_deploy_role(struct cli *c)
{
	const struct cli_endpoint *endpoint;
	json_auto_t *self = NULL;
	auto_buf path = CALL_PATH;

	path_add(&path, "/access/self");
	return cli_endpoint_get(c, &endpoint, &(struct err){0}) == 0 &&
	       cli_endpoint_is_tcp(endpoint) &&
	       call_json(c, buf_text(&path), 0, &self, &(struct err){0}) == 0 &&
	       str_same(json_string_value(json_object_get(self, "Role")), "deploy");
}

/* Returns why `name` cannot be a service on this daemon, or NULL if it is in no swarm. */
static const char *service_absence(struct cli *c)
{
	CLEANUP(http_answer_done) struct http_answer a = {0};
	auto_free char *swarm = call_send(c, "GET", "/_ping", NULL, &a, &(struct err){0}) == 0
					? http_answer_header(&a, "Swarm")
					: NULL;

	if (str_same(swarm, "active/worker"))
		return "to reach a service, run the command on a manager";
	return str_same(swarm, "active/manager") ? "no service has that name either" : NULL;
}

int target_open(struct cli *c, const char *name, target_attempt *attempt, void *arg, struct err *e)
{
	bool slot = strchr(name, '.');
	struct err first = ERR_INIT;
	const char *absence;
	int rc;

	/* A request for the container would leave a refusal in the audit log. */
	if ((caller_has_deploy_role(c) && (slot || service_is_named(c, name))) ||
	    service_hides_prefix(c, name))
		return attempt(TARGET_TASK, arg, e);
	rc = attempt(TARGET_CONTAINER, arg, &first);
	if (rc != -EPERM && !refusal_is_not_found(c, &first)) {
		*e = first;
		return rc;
	}
	if (!slot && !service_is_named(c, name)) {
		absence = service_absence(c);
		return err_set(e, rc, "%s%s%s", err_text(&first), absence ? "; " : "",
			       str_or_empty(absence));
	}
	rc = attempt(TARGET_TASK, arg, e);
	if (rc < 0 && slot && first.code == -ENOENT)
		return err_wrap(e, "no container %.100s on this host; trying it as a task failed",
				name);
	return rc;
}
