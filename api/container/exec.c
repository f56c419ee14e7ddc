/*
 * Handlers for exec in this host's containers.
 *
 * api/cluster/task_exec.c owns the /exec routes, and calls these handlers for IDs that it does not
 * know. containers_attach.c handles the streams.
 */
#include "api/container/containers.h"
#include "api/container/detach_keys.h"
#include "api/container/exec.h"
#include "base/mem.h"
#include "model/audit/changes.h"

static struct engine_exec *exec_find(struct api_req *r)
{
	struct engine_exec *x;
	struct container *c;

	if (engine_exec_find(r->ctx, r->vars[0], &x, &r->err) < 0) {
		api_reply_error(r, &r->err);
		return NULL;
	}
	if (engine_container_find(r->ctx, x->container, &c, NULL) == 0)
		containers_subject_set(r, c);
	return x;
}

/* POST /containers/{id}/exec */

int exec_config_read(struct api_req *r, struct exec_config *ret)
{
	struct detach_keys keys;

	if (api_req_read(r, &exec_config_table, ret, &r->err) < 0)
		return r->err.code;
	audit_exec_changes(ret, &r->changes);
	return detach_keys_read(ret->detach_keys, &keys, &r->err);
}

static void exec_config_free(void *config)
{
	table_free(&exec_config_table, config);
}

/* The container may have been removed meanwhile, so look it up again. */
static void exec_user_checked(void *arg, int status, const struct err *e)
{
	struct api_req *r = arg;
	struct container *c = containers_find(r);
	struct engine_exec *x;

	if (!c)
		return;
	if (status < 0)
		api_reply_error(r, e);
	else if (engine_exec_create(r->ctx, c, api_req_state(r), &x, &r->err) < 0)
		api_reply_error(r, &r->err);
	else
		api_reply_created(r, x->id);
}

void exec_create_handler(struct api_req *r)
{
	const struct container *c = containers_find_settled(r);
	struct exec_config *config;

	if (!c)
		return;
	config = xcalloc(1, sizeof *config);
	api_req_own(r, config, NULL, exec_config_free);
	if (exec_config_read(r, config) < 0)
		api_reply_error(r, &r->err);
	else if (!engine_exec_user_check(r->ctx, c, config->user, exec_user_checked, r))
		exec_user_checked(r, 0, NULL);
}

/* POST /exec/{id}/start */

#define T struct exec_start_args
static const struct field exec_start_args_fields[] = {
	FIELD_BOOL(T, 0, detach, "Detach", 0),
	FIELD_BOOL(T, 0, tty, "Tty", 0),
	FIELD_RAW(T, 0, console_size, "ConsoleSize", 0),
};
#undef T
static TABLE_DEFINE(exec_start_args, exec_start_args_fields);

static void exec_ignore(void *arg, int status, const struct err *e)
{
}

int exec_start_read(struct api_req *r, struct exec_start_args *ret)
{
	int rc = 0;

	if (r->body->len)
		rc = api_req_read(r, &exec_start_args_table, ret, &r->err);
	if (rc < 0)
		return rc;
	rc = console_size_read(ret->console_size, &ret->rows, &ret->cols, &r->err);
	free(TAKE_PTR(ret->console_size));
	return rc;
}

void exec_start_handler(struct api_req *r)
{
	struct engine_exec *x = exec_find(r);
	struct exec_start_args args = {0};

	if (!x)
		return;
	if (exec_start_read(r, &args) < 0 || engine_exec_check(r->ctx, x, &r->err) < 0) {
		api_reply_error(r, &r->err);
		return;
	}
	if (args.rows && args.cols)
		engine_exec_resize(r->ctx, x, (int)args.rows, (int)args.cols, exec_ignore, NULL);
	if (args.detach)
		engine_exec_start(r->ctx, x, api_done_200, r);
	else
		containers_attach_exec(r, x, args.tty);
}

void exec_resize_handler(struct api_req *r)
{
	struct engine_exec *x = exec_find(r);
	int64_t rows, cols;

	if (!x)
		return;
	if (containers_size_args(r, &rows, &cols) < 0)
		api_reply_error(r, &r->err);
	else
		engine_exec_resize(r->ctx, x, (int)rows, (int)cols, api_done_200, r);
}

/* GET /exec/{id}/json */

struct process_view {
	bool tty, *privileged;
	char *entrypoint;
	struct strs arguments;
	char *user;
};
#define T struct process_view
static const struct field process_view_fields[] = {
	FIELD_BOOL(T, 0, tty, "tty", 0),
	FIELD_STR(T, 0, entrypoint, "entrypoint", 0),
	FIELD_STRS(T, 0, arguments, "arguments", 0),
	FIELD_OPT_BOOL(T, 0, privileged, "privileged", FIELD_OMIT),
	FIELD_STR(T, 0, user, "user", FIELD_OMIT),
};
#undef T
static TABLE_DEFINE(process_view, process_view_fields);

struct inspect_view {
	char *id;
	bool running;
	int64_t *exit_code;
	struct process_view process;
	bool open_stdin, open_stderr, open_stdout, can_remove;
	char *container;
	char *detach_keys;
	int64_t pid;
	struct exec_place place;
};
#define T struct inspect_view
static const struct field inspect_view_fields[] = {
	FIELD_STR(T, 0, id, "ID", 0),
	FIELD_BOOL(T, 0, running, "Running", 0),
	FIELD_OPT_I64(T, 0, exit_code, "ExitCode", 0),
	FIELD_OBJ(T, 0, process, "ProcessConfig", 0, process_view),
	FIELD_BOOL(T, 0, open_stdin, "OpenStdin", 0),
	FIELD_BOOL(T, 0, open_stderr, "OpenStderr", 0),
	FIELD_BOOL(T, 0, open_stdout, "OpenStdout", 0),
	FIELD_BOOL(T, 0, can_remove, "CanRemove", 0),
	FIELD_STR(T, 0, container, "ContainerID", 0),
	FIELD_STR(T, 0, detach_keys, "DetachKeys", 0),
	FIELD_I64(T, 0, pid, "Pid", 0),
	FIELD_STR(T, 0, place.task, "TaskID", FIELD_OMIT),
	FIELD_STR(T, 0, place.node, "NodeID", FIELD_OMIT),
	FIELD_STR(T, 0, place.error, "Error", FIELD_OMIT),
};
#undef T
static TABLE_DEFINE(inspect_view, inspect_view_fields);

void exec_inspect_reply(struct api_req *r, const struct engine_exec *x,
			const struct exec_place *place)
{
	struct inspect_view view = {0};
	int64_t exit_code = x->exit_code;
	bool privileged = x->config.privileged;

	if (place)
		view.place = *place;
	view.id = x->id;
	/* Clients take "not running" after an accepted start for the exit. */
	view.running = x->status == EXEC_RUNNING || (x->status == EXEC_CREATED && x->starting);
	view.exit_code = x->status == EXEC_ENDED && !view.place.error ? &exit_code : NULL;
	view.can_remove = x->status == EXEC_ENDED;
	view.process = (struct process_view){
		.tty = x->config.tty,
		.privileged = &privileged,
		.entrypoint = x->config.cmd.v[0],
		.arguments = {.v = x->config.cmd.v + 1, .n = x->config.cmd.n - 1},
		.user = x->config.user,
	};
	view.open_stdin = x->config.attach_stdin;
	view.open_stderr = x->config.attach_stderr;
	view.open_stdout = x->config.attach_stdout;
	view.container = x->container;
	view.detach_keys = x->config.detach_keys;
	view.pid = x->pid;
	api_reply_table(r, 200, &inspect_view_table, &view);
}

void exec_inspect_handler(struct api_req *r)
{
	struct engine_exec *x = exec_find(r);

	if (x)
		exec_inspect_reply(r, x, NULL);
}
