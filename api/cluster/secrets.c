/*
 * Handlers for /secrets and /configs: create, list, inspect, update and remove.
 *
 * Responses include a config's data, but never a secret's. Lists omit superseded versions, which
 * can still be inspected by ID.
 */
#include <string.h>

#include "api/cluster/spec_compat.h"
#include "api/cluster/swarm.h"
#include "api/error.h"
#include "api/query.h"
#include "base/limits/daemon.h"
#include "base/mem.h"
#include "model/value/labels.h"

/* A spec whose JSON includes the data, which secret_spec_table omits. */
struct secret_body {
	struct secret_spec spec;
};
#define T struct secret_body
static const struct field secret_body_fields[] = {
	FIELD_STR(T, 0, spec.name, "Name", 0),
	FIELD_STRMAP(T, 0, spec.labels, "Labels", 0),
	FIELD_BYTES(T, 0, spec.data, "Data", FIELD_OMIT),
	FIELD_PTR(T, 0, spec.driver, "Driver", FIELD_OMIT, driver),
	FIELD_PTR(T, 0, spec.templating, "Templating", FIELD_OMIT, driver),
};
#undef T
static TABLE_DEFINE(secret_body, secret_body_fields);

/* A secret or config in a response. Its members are borrowed from the store. */
struct secret_view {
	struct object o;
	struct secret_body body;
};
#define T struct secret_view
static const struct field secret_view_fields[] = {
	FIELD_STR(T, 0, o.id, "ID", 0),
	FIELD_OBJ(T, 0, o.version, "Version", 0, version),
	FIELD_TIME(T, 0, o.created, "CreatedAt", 0),
	FIELD_TIME(T, 0, o.updated, "UpdatedAt", 0),
	FIELD_OBJ(T, 0, body, "Spec", 0, secret_body),
};
#undef T
static TABLE_DEFINE(secret_view, secret_view_fields);

void api_secret_write(const struct object *o, struct buf *ret)
{
	struct secret_view view = {.o = *o, .body.spec = ((const struct secret *)o)->spec};

	if (o->kind == KIND_SECRET)
		view.body.spec.data = (struct bytes){0};
	(void)json_write(&secret_view_table, &view, ret);
}

struct created {
	char *id;
};
#define T struct created
static const struct field created_fields[] = {FIELD_STR(T, 0, id, "ID", 0)};
#undef T
static TABLE_DEFINE(created, created_fields);

static void secrets_created_write(const struct control_answer *answer, struct buf *ret)
{
	struct created c = {answer->id}; /* borrowed */

	(void)json_write(&created_table, &c, ret);
}

/* Secrets and configs share their handlers. The kind follows from the route's pattern. */
static enum object_kind route_kind(const struct api_req *r)
{
	return r->route->pattern[1] == 's' ? KIND_SECRET : KIND_CONFIG;
}

static int body_read(struct api_req *r, struct secret_body *ret)
{
	int rc = api_req_read(r, &secret_body_table, ret, &r->err);

	labels_normalize(&ret->spec.labels);
	spec_zeros_drop_driver(&ret->spec.driver);
	spec_zeros_drop_driver(&ret->spec.templating);
	return rc;
}

static void secrets_create(struct api_req *r)
{
	struct secret_body body = {0};
	struct control_request request = {
		.op = CONTROL_SECRET_CREATE, .kind = route_kind(r), .secret = &body.spec};
	int rc = body_read(r, &body);

	str_set(&r->subject, body.spec.name);
	if (rc < 0)
		api_reply_error(r, &r->err);
	else
		api_control(r, &request, 201, secrets_created_write);
	table_done(&secret_spec_table, &body.spec);
}

static void secrets_update(struct api_req *r)
{
	struct secret_body body = {0};
	struct control_request request = {.op = CONTROL_SECRET_UPDATE,
					  .kind = route_kind(r),
					  .id = (char *)(uintptr_t)r->vars[0],
					  .secret = &body.spec};

	if (api_version_arg(r, &request.version, &r->err) < 0 || body_read(r, &body) < 0)
		api_reply_error(r, &r->err);
	else
		api_control(r, &request, 200, NULL);
	table_done(&secret_spec_table, &body.spec);
}

static void secrets_remove(struct api_req *r)
{
	struct control_request request = {.op = CONTROL_SECRET_REMOVE,
					  .kind = route_kind(r),
					  .id = (char *)(uintptr_t)r->vars[0]};

	api_control(r, &request, 204, NULL);
}

static void secrets_inspect(struct api_req *r, struct manager *m)
{
	struct buf json = BUF_INIT(LIMIT_HTTP_ANSWER);
	const struct object *o = api_find(r, m, route_kind(r));

	if (!o)
		return;
	api_secret_write(o, &json);
	api_reply_json(r, 200, &json);
}

static bool secrets_list_write(void *state, const struct store *store, const struct object *o,
			       struct buf *ret)
{
	const struct filters *f = state;

	if (secret_is_superseded(o) || !filters_match_prefix(f, "id", o->id) ||
	    !filters_match_prefix(f, "name", object_name(o)) ||
	    !filters_match(f, "names", object_name(o)) ||
	    !filters_match_labels(f, "label", &((const struct secret *)o)->spec.labels))
		return false;
	api_secret_write(o, ret);
	return true;
}

static void secrets_list(struct api_req *r, struct manager *m)
{
	static const char *const keys[] = {"id", "name", "names", "label", NULL};
	const struct api_list list = {
		.kind = route_kind(r), .write = secrets_list_write, .state = &r->filters};

	if (api_req_filters(r, keys) < 0)
		api_reply_error(r, &r->err);
	else
		api_list_reply(r, m, &list);
}

static const struct api_route routes[] = {
	{"GET", "/secrets", api_swarm_read, API_BODY_NONE, secrets_list},
	{"POST", "/secrets/create", secrets_create, API_BODY_JSON, NULL},
	{"GET", "/secrets/{id}", api_swarm_read, API_BODY_NONE, secrets_inspect},
	{"DELETE", "/secrets/{id}", secrets_remove, API_BODY_NONE, NULL},
	{"POST", "/secrets/{id}/update", secrets_update, API_BODY_JSON, NULL},
	{"GET", "/configs", api_swarm_read, API_BODY_NONE, secrets_list},
	{"POST", "/configs/create", secrets_create, API_BODY_JSON, NULL},
	{"GET", "/configs/{id}", api_swarm_read, API_BODY_NONE, secrets_inspect},
	{"DELETE", "/configs/{id}", secrets_remove, API_BODY_NONE, NULL},
	{"POST", "/configs/{id}/update", secrets_update, API_BODY_JSON, NULL},
};

void api_secrets_add(struct api_router *r, struct api_swarm *swarm)
{
	api_router_add(r, routes, ARRAY_LEN(routes), swarm);
}
