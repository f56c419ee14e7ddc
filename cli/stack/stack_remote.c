/*
 * Deploying and rolling back a stack with one request. See stack_remote.h.
 *
 * The client reads the files first, to build and pin the images and to learn which files and
 * variables to send. The managers then apply the stack as a whole, and stream the progress of its
 * services in the response.
 */
#include "cli/stack/stack_remote.h"

#include <inttypes.h>
#include <string.h>

#include "base/clock.h"
#include "base/limits/daemon.h"
#include "base/limits/progress.h"
#include "base/text/utf8.h"
#include "cli/call.h"
#include "cli/message.h"
#include "cli/refusal.h"
#include "model/compose/source.h"
#include "cli/json_lines.h"
#include "cli/service/plan.h"
#include "cli/service/service_image.h"
#include "cli/stack/stack_summary.h"
#include "cli/text.h"
#include "cli/wait.h"
#include "model/value/labels.h"

#define STATUS_NOT_ALLOWED 405
#define STATUS_TOO_LARGE 413

/* ---- The response ---- */

struct remote_object {
	char *kind, *name, *id, *action;
	bool idle;
	uint64_t previous_version;
};
#define T struct remote_object
static const struct field remote_object_fields[] = {
	FIELD_STR(T, 0, kind, "Kind", FIELD_REQUIRED),
	FIELD_STR(T, 0, name, "Name", FIELD_REQUIRED),
	FIELD_STR(T, 0, id, "ID", 0),
	FIELD_STR(T, 0, action, "Action", FIELD_REQUIRED),
	FIELD_BOOL(T, 0, idle, "Idle", 0),
	FIELD_U64(T, 0, previous_version, "PreviousVersion", 0),
};
#undef T
static TABLE_DEFINE(remote_object, remote_object_fields);

struct remote_result {
	int32_t status; /* of the HTTP response */
	uint64_t version, restores;
	LIST_OF(struct remote_object) objects;
	LIST_OF(struct compose_message) errors, warnings;
	struct plan_report *plan; /* of a dry run */
};
#define T struct remote_result
static const struct field remote_result_fields[] = {
	FIELD_U64(T, 0, version, "Version", 0),
	FIELD_U64(T, 0, restores, "RollbackOf", 0),
	FIELD_LIST(T, 0, objects, "Objects", 0, remote_object),
	FIELD_LIST(T, 0, errors, "Errors", 0, compose_message),
	FIELD_LIST(T, 0, warnings, "Warnings", 0, compose_message),
	FIELD_PTR(T, 0, plan, "Plan", 0, plan_report),
};
#undef T
static TABLE_DEFINE(remote_result, remote_result_fields);

static void message_print(struct cli *c, const char *prefix, const struct compose_message *m)
{
	auto_free char *file = text_plain(str_or_empty(m->file), "");
	auto_free char *text = text_plain_lines(str_or_empty(m->message));

	if (*file)
		cli_message_lines(c, "%s%s:%" PRIu32 ":%" PRIu32 ": %s", prefix, file, m->line,
				  m->column, text);
	else
		cli_message_lines(c, "%s%s", prefix, text);
}

static bool object_is(const struct remote_object *o, const char *kind, const char *action)
{
	return (!kind || strcmp(str_or_empty(o->kind), kind) == 0) &&
	       (!action || strcmp(str_or_empty(o->action), action) == 0);
}

static bool is_deployed_service(const struct remote_object *o)
{
	return object_is(o, "service", NULL) && !object_is(o, NULL, "remove");
}

/* Prints docker's lines. `printed` has the warnings of the local reader. Returns the exit status.
 */
static int result_print(struct cli *c, const struct remote_result *r, const struct strs *printed)
{
	LIST_EACH (m, &r->warnings) {
		bool known = false;

		STRS_EACH (text, printed)
			known = known || strstr(text, str_or_empty(m->message));
		if (!known)
			message_print(c, "warning: ", m);
	}
	LIST_EACH (m, &r->errors)
		message_print(c, "", m);
	if (r->restores)
		(void)fprintf(c->out, "Returning to version %" PRIu64 "\n", r->restores);
	LIST_EACH (o, &r->objects)
		if (object_is(o, NULL, "remove"))
			(void)fprintf(c->out, "Removing %s %s\n", o->kind, o->name);
	LIST_EACH (o, &r->objects)
		if (object_is(o, NULL, "create"))
			(void)fprintf(c->out, "Creating %s %s\n", o->kind, o->name);
		else if (object_is(o, NULL, "rotate"))
			(void)fprintf(c->out, "Rotating %s %s\n", o->kind, o->name);
		else if (object_is(o, "service", "update"))
			(void)fprintf(c->out, "Updating service %s (id: %s)\n", o->name,
				      str_or_empty(o->id));
	return r->errors.n ? 1 : 0;
}

/* ---- The request and its wait ---- */

/* A request that changes a stack. Set the first group, and release it with remote_finish(). */
struct remote_call {
	struct cli *c;
	const char *name;
	struct progress_options options;
	const struct stack *stack;  /* what is deployed, or NULL for a rollback */
	const struct strs *printed; /* see result_print() */
	const struct stack_provenance *provenance;

	struct http_call http;
	struct list_service_view before;
	struct remote_result result;
	bool accepted; /* the stack has been changed, and `result` has been printed */
	struct progress_set services;
	struct stack_summary summary;
	struct progress_waiter *waiter;
};

/* Records each service's change, so that the client can continue the wait if the stream breaks. */
static void waits_add(struct remote_call *call)
{
	struct list_service_view after = {0};
	struct err e = ERR_INIT;

	if (!call->stack && !call->options.detach)
		(void)stack_get(call->c, "services", call->name, &list_service_view_table, &after,
				&e);
	LIST_EACH (o, &call->result.objects) {
		const struct service_view *was = stack_listed_service(&call->before, o->name);
		struct service_progress *p;

		if (!is_deployed_service(o))
			continue;
		p = progress_add(&call->services, o->id ? o->id : o->name, VERDICT_OF_UPDATE,
				 was ? &was->s : NULL, NULL);
		str_set(&p->name, o->name);
		verdict_begin_stack(&p->verdict, was ? &was->s : NULL, object_is(o, NULL, "none"));
		call->services.stack_changed |= !object_is(o, NULL, "none");
		p->verdict.idle = o->idle;
		p->verdict.completes = call->stack ? strs_has(&call->stack->awaited, o->name)
						   : stack_service_is_awaited(&after, o->name);
		if (o->previous_version) /* the service may have changed since `was` was read */
			p->verdict.before.version = o->previous_version;
	}
	table_done(&list_service_view_table, &after);
}

static void remote_accept(struct remote_call *call)
{
	call->accepted = true;
	(void)result_print(call->c, &call->result, call->printed);
	waits_add(call);
	/* Only the wait tells whether the tag of such a service has moved. */
	LIST_EACH (o, &call->result.objects)
		if (call->options.detach && object_is(o, "service", "none"))
			(void)fprintf(call->c->out, "Service %s has unchanged settings\n", o->name);
	call->summary = (struct stack_summary){call->c, call->name, &call->before, call->stack};
	call->services.summarize = stack_summary_print;
	call->services.data = &call->summary;
	call->waiter = progress_waiter_new(call->c, &call->services, &call->options);
	call->http.idle_ms = LIMIT_PROGRESS_OUTAGE_S * 1000L; /* heartbeats are more frequent */
}

/* Ends the stream when the wait is over, or at an event without details, as release 0.4.0 sends. */
static int event_take(const json_t *event, void *arg, struct err *e)
{
	struct remote_call *call = arg;
	const json_t *details = json_object_get(event, "Details");

	if (call->accepted)
		return details && progress_waiter_take(call->waiter, details) ? 0 : -ECANCELED;
	if (json_read_value(&remote_result_table, json_object_get(event, "Result"), &call->result,
			    e) < 0)
		return err_wrap(e, "cannot parse the daemon's response");
	remote_accept(call);
	return call->waiter ? 0 : -ECANCELED;
}

static void wait_query(struct buf *path, const struct progress_options *o)
{
	int64_t seconds = o->stall / NS_PER_SEC + (o->stall % NS_PER_SEC > 0);
	auto_free char *text = xasprintf("%" PRId64, MIN_OF(seconds, (int64_t)INT32_MAX));

	path_query(path, "wait", "1");
	path_query(path, "heartbeat", "1");
	if (o->stall_is_set)
		path_query(path, "progress-timeout", text);
}

/* Decodes a response that is not a stream, even a refusal, whose errors would not fit into `e`. */
static int answer_take(struct remote_call *call, const struct http_answer *answer, struct err *e)
{
	struct remote_result *r = &call->result;
	struct err why = ERR_INIT;
	int rc = call_status_check(answer, e);

	if (json_read(&remote_result_table, buf_text(&answer->body), answer->body.len, r, &why) <
		    0 &&
	    rc == 0)
		rc = err_set(e, -EBADMSG, "cannot parse the daemon's response: %s", err_text(&why));
	r->status = answer->status;
	if (rc == 0 && !r->plan)
		remote_accept(call);
	return rc;
}

/*
 * Sends the request, and shows the result and the progress as they arrive. Fails like call_send(),
 * but not once the change has been accepted.
 */
static int remote_send(struct remote_call *call, const char *method, struct buf *path,
		       const struct buf *body, struct err *e)
{
	CLEANUP(strs_done) struct strs headers = {0};
	struct json_lines lines = JSON_LINES_INIT(call->c->out, event_take, call);
	struct http_answer answer = {0};
	struct http_client *http;
	int rc = stack_get(call->c, "services", call->name, &list_service_view_table, &call->before,
			   e);

	if (rc < 0 || call_client(call->c, &http, e) < 0)
		return e->code;
	if (!call->options.detach)
		wait_query(path, &call->options);
	stack_provenance_send(call->provenance, path, &headers);
	strs_add(&headers, PROGRESS_DETAILS_HEADER ": 1");
	*LIST_ADD(&headers) = NULL;
	call->http = (struct http_call){.method = method,
					.path = buf_text(path),
					.headers = (const char *const *)headers.v,
					.body = body ? body->p : NULL,
					.body_len = body ? body->len : 0,
					.sink = call->options.detach ? NULL : json_lines_take,
					.data = &lines,
					.cancel = wait_interrupt_flag()};
	rc = http_client_call(http, &call->http, &answer, e);
	buf_done(&lines.text);
	refusal_note(call->c, rc < 0 ? NULL : &answer);
	if (call->accepted)
		rc = 0;
	else if (lines.e.code)
		rc = err_set(e, -EBADMSG, "%s", err_text(&lines.e));
	else if (rc == 0)
		rc = answer_take(call, &answer, e);
	http_answer_done(&answer);
	return rc;
}

/* Completes the wait, if there is one, and releases the call. Returns the wait's exit status. */
static int remote_finish(struct remote_call *call)
{
	int status = progress_waiter_finish(call->waiter);

	progress_set_done(&call->services);
	table_done(&remote_result_table, &call->result);
	table_done(&list_service_view_table, &call->before);
	return status;
}

void stack_number_query(struct buf *path, const struct flags *f, const char *name,
			const char *parameter)
{
	auto_free char *text = NULL;

	if (!flag_is_set(f, name))
		return;
	text = xasprintf("%" PRIu64, (uint64_t)flag_get(f, name)->number);
	path_query(path, parameter, text);
}

/* ---- Deploying ---- */

/* With --resolve-image=changed, two services with the same tag can have different pins. */
static void image_add(const struct stack *s, const struct service_spec *spec,
		      const struct strmap *builds, struct stack_images *to)
{
	auto_free char *key = xasprintf("service=%s", spec->name);
	const char *written = strmap_get(&spec->labels, STACK_IMAGE_LABEL);
	const char *image = spec->task.container->image;
	const struct placement *placement = spec->task.placement;
	auto_free char *build_key = xasprintf("build=%s", image);
	size_t n = placement ? placement->platforms.n : 0;

	if (strmap_get(builds, image))
		strmap_set(&to->pinned, build_key, strmap_get(builds, image));
	if (n || strcmp(written, image) != 0 || stack_builds_image(s, image))
		strmap_set(&to->pinned, key, image);
	for (size_t i = 0; i < n; i++) {
		struct stack_platforms *all = MAP_PUT(&to->platforms, key);

		table_copy(&platform_table, LIST_ADD(&all->all), &placement->platforms.v[i]);
	}
}

static bool source_is_utf8(const struct compose_source *source)
{
	LIST_EACH (v, &source->variables)
		if (!utf8_is_valid(v->value, strlen(v->value)))
			return false;
	return true;
}

/* Writes the request. Returns NULL, or why the stack cannot be sent. */
static const char *request_write(const struct cli *c, struct compose_project *p,
				 const struct stack *s, const struct strmap *builds, bool logins,
				 struct buf *ret)
{
	CLEANUP(compose_source_done) struct compose_source source = {0};
	CLEANUP(strs_done) struct strs names = {0};
	struct stack_images images = {0};
	size_t joint;

	compose_source_make(p, s, p->dir, SOURCE_WITH_SECRETS, &source);
	if (!source_is_utf8(&source))
		return "one of its variables is not UTF-8";
	if (json_write(&compose_source_table, &source, ret) < 0)
		return "it is too large";
	LIST_EACH (spec, &s->services) {
		image_add(s, spec, builds, &images);
		strs_add(&names, spec->task.container->image);
	}
	if (logins)
		service_images_logins(c, &names, &images.logins);
	/* A comma in place of "}{" joins the two objects. */
	joint = ret->len - 1;
	buf_cut(ret, joint);
	if (json_write(&stack_images_table, &images, ret) == 0)
		ret->p[joint] = ',';
	logins_wipe(&images.logins);
	table_done(&stack_images_table, &images);
	return buf_status(ret) < 0 ? "it is too large" : NULL;
}

static int deploy_decline(struct cli *c, const struct flags *f, const char *why)
{
	const char *needs = flag_true(f, "rollback-on-failure") ? "rollback-on-failure"
			    : flag_is_set(f, "expires")         ? "expires"
			    : flag_true(f, "expire-volumes")    ? "expire-volumes"
			    : flag_is_set(f, "message")         ? "message"
								: NULL;
	struct err e = ERR_INIT;

	if (needs) {
		(void)err_set(
			&e, -ENOSYS,
			"cannot use --%s: the stack cannot be deployed in one request, because %s",
			needs, why ? why : "the daemon is not Shoal, or a proxy refuses /stacks");
		return cli_fail(c, &e);
	}
	if (!why)
		return STACK_REMOTE_DECLINED;
	cli_message(c,
		    "warning: the stack is deployed one object at a time, and gets no version, "
		    "because %s",
		    why);
	return STACK_REMOTE_DECLINED;
}

/* The files are valid, so the manager's reader is missing, busy or over one of its limits. */
static int reader_failure_decline(struct cli *c, const struct flags *f, const char *message)
{
	auto_free char *text = text_plain(message, "");
	auto_free char *why = xasprintf("the manager %s", text);

	return deploy_decline(c, f, why);
}

int stack_remote_deploy(struct cli *c, const struct flags *f, struct compose_project *p,
			const struct stack *s, const struct strmap *builds,
			const struct stack_provenance *provenance)
{
	auto_buf path = CALL_PATH, body = BUF_SECRET(LIMIT_JSON_BODY);
	struct remote_call call = {.c = c,
				   .name = s->name,
				   .options = progress_options_of(f),
				   .stack = s,
				   .printed = &p->warnings,
				   .provenance = provenance};
	const struct remote_result *r = &call.result;
	uint64_t version;
	struct err e = ERR_INIT;
	const char *why;
	int rc, status;

	/* A daemon or proxy without the route may close the connection on a large body. */
	path_add(&path, "/stacks");
	rc = call_do(c, "GET", buf_text(&path), NULL, &e);
	if (rc == -ENOENT || rc == -ENOSYS || rc == -EPERM)
		return deploy_decline(c, f, NULL);
	if (rc < 0)
		return cli_fail(c, &e);
	why = request_write(c, p, s, builds, flag_true(f, "with-registry-auth"), &body);
	if (why)
		return deploy_decline(c, f, why);
	buf_reset(&path);
	path_add(&path, "/stacks/%", s->name);
	path_query(&path, "resolve-image", "never");
	if (flag_is_set(f, "prune"))
		path_query(&path, "prune", flag_true(f, "prune") ? "1" : "0");
	if (flag_true(f, "rollback-on-failure"))
		path_query(&path, "rollback-on-failure", "1");
	if (flag_is_set(f, "expires"))
		path_query(&path, "expires", flag_text(f, "expires"));
	if (flag_true(f, "expire-volumes"))
		path_query(&path, "expire-volumes", "1");
	stack_number_query(&path, f, "check-index", "check");
	rc = remote_send(&call, "PUT", &path, &body, &e);
	if (rc == 0)
		status = 0;
	else if (r->status == STATUS_TOO_LARGE)
		status = deploy_decline(c, f, "it is too large");
	else if (r->errors.n)
		status = result_print(c, r, &p->warnings);
	else if (r->status && refusal_is(c, &e, REFUSAL_COMPOSE_READER))
		status = reader_failure_decline(c, f, refusal_message(&e));
	else if (rc == -ENOSYS || r->status == STATUS_NOT_ALLOWED)
		status = deploy_decline(c, f, NULL);
	else
		status = cli_fail(c, &e);
	version = r->version;
	status |= remote_finish(&call);
	if (rc == 0 && flag_true(f, "rollback-on-failure") && !call.options.detach &&
	    status != 128 + SIGINT)
		status |= stack_rollback_wait(c, s->name, version, &call.options);
	return status;
}

/* ---- Rolling back ---- */

bool stack_service_is_awaited(const struct list_service_view *all, const char *name)
{
	auto_free char *wanted = xasprintf(",%s:service_completed_successfully", name);

	LIST_EACH (v, &all->list) {
		auto_free char *has = xasprintf(
			",%s", str_or_empty(strmap_get(&v->s.spec.labels, DEPENDS_LABEL)));

		if (strstr(has, wanted))
			return true;
	}
	return false;
}

/* Prints what the rollback would do. The plan has the services, and the result the other objects.
 */
static void rollback_plan_print(struct cli *c, const char *stack, struct remote_result *r)
{
	(void)fprintf(c->out, "Stack %s would return to version %" PRIu64 ".\n\n", stack,
		      r->restores);
	LIST_EACH (o, &r->objects)
		if (!object_is(o, "service", NULL) && object_is(o, NULL, "create"))
			(void)fprintf(c->out, "The %s %s would be created again.\n\n", o->kind,
				      o->name);
	LIST_EACH (m, &r->warnings)
		if (!strs_has(&r->plan->warnings, str_or_empty(m->message)))
			strs_add(&r->plan->warnings, str_or_empty(m->message));
	plan_print(c, r->plan, "shoal stack rollback");
}

int cli_stack_rollback(struct cli *c, const struct flags *f)
{
	auto_provenance provenance = {0};
	struct remote_call call = {.c = c,
				   .name = f->args[0],
				   .options = progress_options_of(f),
				   .printed = &(struct strs){0},
				   .provenance = &provenance};
	auto_buf path = CALL_PATH;
	struct err e = ERR_INIT;
	int status = 0;

	if (stack_provenance_read(f, NULL, &provenance, &e) < 0)
		return cli_fail(c, &e);
	path_add(&path, "/stacks/%/rollback", f->args[0]);
	stack_number_query(&path, f, "to", "version");
	stack_number_query(&path, f, "check-index", "check");
	if (flag_true(f, "restore-secrets"))
		path_query(&path, "restore-secrets", "1");
	if (flag_true(f, "dry-run")) {
		path_query(&path, "dry-run", "1");
		call.options.detach = true;
	}
	if (remote_send(&call, "POST", &path, NULL, &e) < 0)
		status = call.result.errors.n ? result_print(c, &call.result, call.printed)
					      : cli_fail(c, &e);
	else if (call.result.plan)
		rollback_plan_print(c, f->args[0], &call.result);
	return status | remote_finish(&call);
}
