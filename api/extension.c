/*
 * Checks of requests for what their routes would ignore. See extension.h.
 */
#include "api/extension.h"

#include <string.h>
#include <strings.h>

#include "api/call.h"
#include "api/routes.h"
#include "base/limits/daemon.h"
#include "base/mem.h"
#include "base/table/json_memory.h"
#include "base/table/json_unknown.h"
#include "base/text/ascii.h"
#include "base/text/typo.h"

/* ---- Query parameters ---- */

/* The lists are separated by ", ". A test compares them with the OpenAPI file. */
static const struct route_parameters {
	const char *route, *flags, *others;
	bool strict; /* unknown parameters are refused, and a flag without a value is set */
} route_parameters[] = {
	{"StackDeploy",
	 "dry-run, prune, wait, progress, heartbeat, rollback-on-failure, rotate, expire-volumes",
	 "progress-timeout, resolve-image, check, var, profile, expires, message", true},
	{"StackRollback", "dry-run, wait, progress, heartbeat, restore-secrets",
	 "version, progress-timeout, check, message", true},
	{"StackDelete", "dry-run", "", true},
	{"StackInspect", "generate", "format", false},
	{"StackFilesInspect", "", "digest", false},
	{"StackFilesDownload", "", "digest", false},
	{"StackFilesUpload", "", "digest", false},
	{"StackVersions", "generate", "version, filters", false},
	{"ServiceHistory", "", "filters", false},
	{"TokenList", "", "filters", false},
	{"FollowList", "", "stack", false},
	{"ServiceCreatePlan", "", "check", false},
	{"ServiceUpdatePlan", "rerun, restore-secrets",
	 "version, rollback, check, registryAuthFrom", false},
	{"PlanGrants", "", "stack, token", false},
	{"OIDCLoginURL", "", "issuer, redirect_uri, state, code_challenge, prompt", false},
	{"OIDCLogin", "", "issuer, redirect_uri, code, iss, rule", false},
	{"QuotaList", "", "stack", false},
	{"QuotaSet", "", "version", false},
	{"QuotaDelete", "warnings", "", false},
	{"ServiceRebalance", "stop", "", false},
	{"ServicePromote", "", "version", false},
	{"ServiceBind", "", "slot, node", false},
	{"ServiceMove", "force", "slot, node", false},
	{"ServiceFailover", "force, dry-run", "slot", false},
	{"ServiceCancel", "", "slot", false},
	{"ServiceBackup", "", "slot", false},
	{"ServiceRestore", "dry-run", "slot, snapshot, kept, from, node", false},
	{"ServiceVerify", "", "slot, snapshot", false},
	{"ServiceSnapshotFile", "", "slot, snapshot, path", false},
	{"SlotList", "", "service", false},
	{"BackupSnapshotList", "partial", "service", false},
	{"BackupEnable", "appendOnly, noCreate", "", false},
	{"BackupCheck", "readData, heartbeat", "", false},
	{"BackupRebuild", "takeOver, dryRun, restoredState",
	 "snapshot, listenAddr, advertiseAddr, dataPathAddr, availability", false},
	{"BackupRehearse", "takeOver, dryRun, restoredState",
	 "snapshot, listenAddr, advertiseAddr, dataPathAddr, availability", false},
	{"ServiceLogSearch", "removed, count", "q, since, until, tail, before, stop, timeout",
	 false},
	{"TaskLogSearch", "removed, count", "q, since, until, tail, before, stop, timeout", false},
	{"StackLogSearch", "count", "q, since, until, tail, before, stop, timeout", false},
	{"StackLogs", "stdout, stderr, follow, timestamps, details, warnings, heartbeat",
	 "since, until, tail", false},
	{"ProxyLogs", "follow, hide-ui, heartbeat", "service, since, until, tail", false},
	{"NetworkTrace", "", "target, from, node", false},
	{"NodeUpdatePlan", "", "version, drainOrder", true},
	{"NodeDataUsage", "", "type", false},
	{"NodeVolumeList", "", "filters", false},
	{"VolumeExport", "live, multiplex", "node", false},
	{"VolumeImport", "replace", "node, stack", false},
	{"VolumeRemove", "force", "node", false},
	{"TaskUsageList", "", "filters", false},
	{"UsageHistoryList", "", "kind, since, until", false},
	{"NodeUsageHistory", "", "since, until, step, points", false},
	{"RouteUsageHistory", "", "host, path, since, until, step, points", false},
	{"ServiceUsageHistory", "", "since, until, step, points", false},
	{"ProblemList", "", "service", false},
	{"ProblemDismiss", "", "code, id, service", false},
	{"TaskForward", "dry-run", "port", true},
	{"TaskArchive", "dry-run, stat", "path", true},
	{"PutTaskArchive", "dry-run, noOverwriteDirNonDir, copyUIDGID", "path", true},
	{"ExecWebsocket", "heartbeat", "h, w", false},
	{"Watch", "heartbeat", "from, filters", false},
	{"SwarmRestore", "takeOver, dryRun",
	 "listenAddr, advertiseAddr, dataPathAddr, availability", false},
	{"Audit", "", "since, until, tail, filters, q", false},
};

#define COMMON_FLAGS "consistent" /* of all routes that read the swarm */
#define REPEATABLE "var, profile, type"
/* An empty value of these is most likely an unset variable, and the default would do harm. */
#define NEVER_EMPTY "prune, check, version"
#define FLAG_VALUES "1, true, t, yes, y, on, 0, false, no, none" /* as query_bool() takes them */

bool extension_has_route(const struct api_req *r)
{
	for (const struct api_route_note *n = api_route_notes; n->name; n++)
		if (n->kind == API_ROUTE_EXTENSION && strcmp(n->name, r->name->name) == 0)
			return strcmp(n->name, "UIFile") != 0; /* browsers add what they like */
	return false;
}

bool extension_flag(const struct api_req *r, const char *name)
{
	const char *value = http_query_get(r->query, name);

	return (value && !*value) || query_bool(r->query, name, false);
}

static bool route_writes(const struct api_req *r)
{
	return strcmp(r->name->method, "GET") != 0 && strcmp(r->name->method, "HEAD") != 0 &&
	       !strstr(r->name->name, "Plan");
}

static bool list_has(const char *list, const char *word,
		     int (*compare)(const char *, const char *, size_t))
{
	for (size_t n; *list; list += n + strspn(list + n, ", ")) {
		n = strcspn(list, ",");
		if (n == strlen(word) && compare(list, word, n) == 0)
			return true;
	}
	return false;
}

static bool name_is_dry_run(const char *name)
{
	return list_has("dryrun, dry-run, dry_run", name, strncasecmp);
}

static uint64_t body_length(const struct api_req *r)
{
	return strtoull(str_or_empty(http_req_header(r->http, "Content-Length")), NULL, 10);
}

/* Refuses a parameter that the route does not know, if it asks for a dry run. */
static int dry_run_parameter_check(const struct api_req *r, const struct http_arg *a, struct err *e)
{
	bool bare = a->value == a->name + strlen(a->name); /* it has no "=" */

	if (name_is_dry_run(a->name) && route_writes(r) &&
	    (bare || query_bool(r->query, a->name, true)))
		return err_set(e, -EINVAL,
			       "unknown query parameter \"%s\": %s would not be a dry run", a->name,
			       r->name->name);
	return 0;
}

static int parameter_check(const struct api_req *r, const struct route_parameters *route,
			   const struct http_arg *a, struct buf *warning, struct err *e)
{
	const char *name = a->name, *separator = warning->len ? "; " : "";
	bool flag = list_has(route->flags, name, strncmp) ||
		    (!route->strict && strcmp(name, COMMON_FLAGS) == 0);
	bool unclear = flag && *a->value && !list_has(FLAG_VALUES, a->value, strncasecmp);
	bool writes = route_writes(r);
	bool bare = a->value == name + strlen(name); /* it has no "=" */

	if (!flag && !list_has(route->others, name, strncmp)) {
		if (route->strict)
			return err_set(e, -EINVAL, "unknown query parameter \"%.40s\": use %s%s%s",
				       name, route->flags, *route->others ? ", " : "",
				       route->others);
		if (dry_run_parameter_check(r, a, e) < 0)
			return -EINVAL;
		(void)buf_addf(warning, "%sthe unknown query parameter %.40s is ignored", separator,
			       name);
	} else if (writes && (unclear || (!*a->value && !route->strict && name_is_dry_run(name)))) {
		return err_set(e, -EINVAL, "%s must be true or false, not \"%.40s\"", name,
			       a->value);
	} else if (route->strict && !*a->value && !(flag && bare) &&
		   list_has(NEVER_EMPTY, name, strncmp)) {
		return err_set(e, -EINVAL,
			       "the query parameter %s is empty: give it a value, or omit it",
			       name);
	} else if (unclear || (flag && !*a->value && !route->strict)) {
		(void)buf_addf(warning, "%s%s must be true or false, and is taken as %s", separator,
			       name, query_bool(r->query, name, false) ? "true" : "false");
	} else if (strcmp(a->value, http_query_get(r->query, name)) != 0 &&
		   !list_has(REPEATABLE, name, strncmp)) {
		(void)buf_addf(warning, "%sonly the first value of %s is used", separator, name);
	}
	return 0;
}

int extension_query_check(struct api_req *r, struct err *e)
{
	static const struct route_parameters none = {"", "", "", false};
	const struct route_parameters *route = &none;
	bool has_unused_body = r->route->body == API_BODY_NONE && body_length(r) > strlen("null\n");
	auto_buf warning = BUF_INIT(ERR_MSG_MAX);
	int rc = 0;

	if (!r->query->count && !has_unused_body)
		return 0;
	if (!extension_has_route(r)) {
		for (size_t i = 0; rc == 0 && i < r->query->count; i++)
			rc = dry_run_parameter_check(r, &r->query->args[i], e);
		return rc;
	}
	for (size_t i = 0; i < ARRAY_LEN(route_parameters); i++)
		if (strcmp(route_parameters[i].route, r->name->name) == 0)
			route = &route_parameters[i];
	if (has_unused_body)
		(void)buf_addf(&warning, "the body is ignored, because %s takes none",
			       r->name->name);
	for (size_t i = 0; rc == 0 && i < r->query->count; i++)
		if (*r->query->args[i].name)
			rc = parameter_check(r, route, &r->query->args[i], &warning, e);
	call_warn(r, buf_text(&warning));
	return rc;
}

/* ---- Members ---- */

/* Members that Docker's clients send although the API has dropped them, or never had them. */
#define LEGACY_MEMBERS \
	"Capabilities, CheckDuplicate, Cpuset, DiskQuota, KernelMemory, KernelMemoryTCP, LxcConf"
/* The same at the top level only. dockerode leaves its own options in the body. */
#define LEGACY_TOP_MEMBERS "Runtime, abortSignal, authconfig, _query"

struct member_scan {
	struct api_req *r;
	const struct table *const *tables; /* of the top level; the list ends with NULL */
	bool docker_route;
	struct buf unknown;
};

static const struct field *member_find(const struct table *const *tables, const char *name)
{
	for (; *tables; tables++)
		for (size_t i = 0; i < (*tables)->n_fields; i++) {
			const char *json = (*tables)->fields[i].json;

			/* Comparing the first letters spares most calls. */
			if (json && (*json | ' ') == (*name | ' ') && strcasecmp(json, name) == 0)
				return &(*tables)->fields[i];
		}
	return NULL;
}

bool extension_value_is_zero(json_t *value)
{
	const char *key;
	json_t *member;

	json_object_foreach (value, key, member)
		if (!extension_value_is_zero(member))
			return false;
	return !json_is_true(value) && json_array_size(value) == 0 &&
	       json_string_length(value) == 0 && json_number_value(value) == 0;
}

/*
 * Returns whether a correct client of Docker may send this unknown member. Go's clients send zero
 * values for all that they know, but a zero under a misspelt name, as in "Replica":0, is a mistake.
 */
static bool member_is_expected(const struct member_scan *s, const struct table *const *tables,
			       const char *key, json_t *value)
{
	size_t distance = TYPO_FAR;

	if (list_has(LEGACY_MEMBERS, key, strncasecmp))
		return true;
	/* dockerode repeats the query parameters in the body. */
	if (tables == s->tables &&
	    (list_has(LEGACY_TOP_MEMBERS, key, strncmp) || http_query_get(s->r->query, key)))
		return true;
	if (!extension_value_is_zero(value))
		return false;
	for (size_t i = 0; i < (*tables)->n_fields; i++)
		if ((*tables)->fields[i].json &&
		    typo_nearer(key, (*tables)->fields[i].json, &distance))
			return false;
	return true;
}

static void members_scan(struct member_scan *s, const struct table *const *tables, json_t *object);

static void field_scan(struct member_scan *s, const struct field *f, json_t *value)
{
	const struct table *const tables[] = {f->sub, NULL};
	const char *key;
	json_t *item;

	if (f->type == FIELD_TYPE_LIST) {
		for (size_t i = 0; i < json_array_size(value); i++)
			members_scan(s, tables, json_array_get(value, i));
	} else if (f->type == FIELD_TYPE_MAP) {
		json_object_foreach (value, key, item)
			members_scan(s, tables, item);
	} else if (f->sub) {
		members_scan(s, tables, value);
	}
}

/* The tables bound the depth. As in json_read(), null means absent. */
static void members_scan(struct member_scan *s, const struct table *const *tables, json_t *object)
{
	const char *key;
	json_t *value;

	if ((*tables)->transparent) {
		field_scan(s, (*tables)->fields, object);
		return;
	}
	json_object_foreach (object, key, value) {
		const struct field *f;

		if (json_is_null(value) || s->unknown.failed)
			continue;
		f = member_find(tables, key);
		if (f)
			field_scan(s, f, value);
		else if (!s->docker_route || !member_is_expected(s, tables, key, value))
			(void)buf_addf(&s->unknown, "%s%.40s",
				       s->unknown.len ? ", "
						      : "unknown members of the body are ignored: ",
				       key);
	}
}

static void members_warn(void *arg, json_t *body)
{
	struct member_scan *s = arg;

	s->docker_route = !extension_has_route(s->r);
	s->unknown = BUF_INIT(ERR_MSG_MAX);
	members_scan(s, s->tables, body);
	call_warn(s->r, buf_text(&s->unknown));
	buf_done(&s->unknown);
}

int extension_body_read(struct api_req *r, const struct table *t, void *ret,
			const struct table *const *known, struct err *e)
{
	const struct table *const own[] = {t, NULL};
	struct member_scan s = {.r = r, .tables = known ? known : own};

	return json_read_noting(t, buf_text(r->body), r->body->len, ret, members_warn, &s, e);
}

bool extension_wants_body(const struct api_req *r)
{
	uint64_t length = r->route->body == API_BODY_NONE ? body_length(r) : 0;

	return length > strlen("null\n") && length <= LIMIT_JSON_BODY && route_writes(r);
}

static bool member_is_false_dry_run(const struct api_req *r, const char *key, const json_t *value)
{
	if (strcmp(r->name->name, "SwarmRecover") == 0 && strcasecmp(key, "DryRun") == 0)
		return false;
	return name_is_dry_run(key) && !json_is_false(value) && !json_is_null(value);
}

int extension_body_check(const struct api_req *r, struct err *e)
{
	struct json_arena_space space;
	struct json_arena arena;
	json_t *body, *value;
	const char *key;
	int rc = 0;

	/* The search spares almost all requests a second parse. */
	if (!r->body_is_json || !ascii_find(r->body->p, r->body->len, "\"dry", strlen("\"dry")) ||
	    !route_writes(r))
		return 0;
	json_arena_begin(&arena, &space, sizeof space);
	body = json_loadb(r->body->p, r->body->len, JSON_DECODE_INT_AS_REAL | JSON_ALLOW_NUL, NULL);
	json_object_foreach (body, key, value)
		if (member_is_false_dry_run(r, key, value))
			rc = err_set(
				e, -EINVAL,
				"unknown field \"%s\": %s would not be a dry run; a route that "
				"has one takes it as a query parameter",
				key, r->name->name);
	json_arena_end(&arena, body);
	return rc;
}
