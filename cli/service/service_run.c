/*
 * `service run`: starts a one-off job, streams its output and returns its exit status.
 *
 * The output is the task's log, which is never rotated. After a broken connection it is therefore
 * read again from the start, and the part that was already printed is skipped.
 */
#include <poll.h>
#include <signal.h>
#include <string.h>

#include "base/limits/progress.h"
#include "base/mem.h"
#include "cli/call.h"
#include "cli/container/demux.h"
#include "cli/image/credentials.h"
#include "cli/refusal.h"
#include "cli/service/progress.h"
#include "cli/service/service_image.h"
#include "cli/spec/spec_flags.h"
#include "cli/text.h"
#include "model/value/one_off.h"

#define RUN_POLL_MS 100

static volatile sig_atomic_t run_signal;
static bool run_cancelled;

static void run_on_signal(int number)
{
	run_signal = number;
	run_cancelled = true;
}

struct service_run {
	struct cli *c;
	const char *id;
	struct service_view job; /* as last read, like `task` */
	struct task_view task;
	struct demux demux;
	bool replaced;     /* the output has U+FFFD, which the log stores for invalid UTF-8 */
	struct err output; /* why the output is incomplete */
	int64_t outage;    /* for progress_outage_wait() */
};

static int run_request_fill(struct cli *c, const struct flags *f, struct one_off_request *r,
			    struct err *e)
{
	size_t first = f->n_args > 1 && strcmp(f->args[1], "--") == 0 ? 2 : 1;

	for (size_t i = first; i < f->n_args; i++)
		strs_add(&r->args, f->args[i]);
	spec_words(&r->command, f, "entrypoint");
	spec_text(&r->image, f, "image");
	spec_text(&r->user, f, "user");
	spec_text(&r->dir, f, "workdir");
	spec_number(&r->timeout, f, "timeout");
	if (flag_is_set(f, "timeout") && r->timeout <= 0)
		return err_set(e, -EINVAL, "--timeout must be a positive duration, such as 2h");
	if (flag_is_set(f, "entrypoint") && !r->command.n)
		return err_set(e, -EINVAL, "--entrypoint is empty: name the program to run");
	if (r->image && !*r->image)
		return err_set(
			e, -EINVAL,
			"--image is empty: name an image, or omit the flag to use the service's");
	if (r->image && !flag_true(f, "no-resolve-image")) {
		struct task_spec task = {0};

		SPEC_PART(task.container)->image = TAKE_PTR(r->image);
		service_image_pin(c, &task);
		r->image = TAKE_PTR(task.container->image);
		table_done(&task_spec_table, &task);
	}
	return spec_env(&r->env, f, e);
}

/* The request is never repeated, because it may have taken effect even if it fails. */
static int run_create(struct cli *c, const struct flags *f, struct id_view *ret, struct err *e)
{
	struct one_off_request r = {0};
	struct service_view origin = {0};
	auto_buf path = CALL_PATH;
	auto_buf body = BUF_INIT(0);
	int rc = run_request_fill(c, f, &r, e);

	path_add(&path, "/services/%", f->args[0]);
	if (rc == 0)
		rc = call_get(c, buf_text(&path), &service_view_table, &origin, e);
	if (rc == 0)
		rc = call_body(&one_off_request_table, &r, &body, e);
	if (rc == 0 && flag_true(f, "with-registry-auth") && origin.s.spec.task.container)
		credentials_attach(c, r.image ? r.image : origin.s.spec.task.container->image);
	(void)buf_adds(&path, "/run");
	if (rc == 0)
		rc = call_read(c, "POST", buf_text(&path), &body, &id_view_table, ret, e);
	if (rc == 0)
		call_warnings_print(c, &ret->warnings);
	if (rc < 0 && refusal_is(c, e, REFUSAL_NO_ROUTE))
		rc = err_set(e, -ENOSYS,
			     ONE_OFF_FEATURE " requires Shoal 0.3.0 or later, which this daemon "
					     "does not run: upgrade all managers first");
	table_done(&one_off_request_table, &r);
	table_done(&service_view_table, &origin);
	return rc;
}

/* Replaces `view` with the current state of an object. It is unchanged on failure. */
static int run_read(struct service_run *r, const char *pattern, const char *id,
		    const struct table *t, void *view, struct err *e)
{
	auto_free void *read = xcalloc(1, t->size);
	auto_buf path = CALL_PATH;
	int rc;

	path_add(&path, pattern, id);
	do
		rc = call_get(r->c, buf_text(&path), t, read, e);
	while (progress_outage_wait(r->c, &r->outage, rc, e) && !run_signal);
	table_done(t, rc == 0 ? view : read);
	if (rc == 0)
		memcpy(view, read, t->size);
	return rc;
}

static const char *run_stopped(const struct service_run *r)
{
	return r->job.s.one_off ? r->job.s.one_off->stopped : NULL;
}

/* Waits until the task has reached `state` or was stopped, or for a signal. */
static int run_wait(struct service_run *r, enum task_state state, struct err *e)
{
	auto_free char *shown = NULL;

	while (!run_signal) {
		auto_free char *why = NULL;
		int rc = run_read(r, "/services/%", r->id, &service_view_table, &r->job, e);

		if (rc == 0 && r->job.s.one_off && r->job.s.one_off->task)
			rc = run_read(r, "/tasks/%", r->job.s.one_off->task, &task_view_table,
				      &r->task, e);
		if (run_stopped(r) || r->task.status.state >= state)
			return 0;
		if (rc < 0)
			return rc;
		why = text_plain(str_or_empty(r->task.status.err), "");
		if (*why && strcmp(why, str_or_empty(shown)) != 0)
			(void)fprintf(r->c->err, "waiting: %s\n", why);
		str_set(&shown, why);
		(void)poll(NULL, 0, RUN_POLL_MS);
	}
	return 0;
}

static int run_output_take(const void *p, size_t n, void *data)
{
	struct service_run *r = data;
	int rc = demux_take(&r->demux, p, n, &r->output);

	r->replaced |= memmem(p, n, "\357\277\275", 3) != NULL;
	if (r->demux.seen > r->demux.skip)
		r->outage = 0;
	return rc;
}

/* Prints the task's output until it ends. A failure is left in `r->output`. */
static void run_output_print(struct service_run *r)
{
	auto_buf path = CALL_PATH;
	struct http_call call = {
		.method = "GET", .sink = run_output_take, .data = r, .cancel = &run_cancelled};

	path_add(&path, "/tasks/%/logs?stdout=1&stderr=1&follow=1", r->task.id);
	call.path = buf_text(&path);
	do {
		int64_t began = clock_mono_ns();
		struct err e = ERR_INIT;

		r->output = e;
		r->demux = (struct demux){.out = r->c->out,
					  .err = r->c->err,
					  .skip = MAX_OF(r->demux.skip, r->demux.seen)};
		if (call_perform(r->c, &call, NULL, &e) < 0 && !r->output.code)
			r->output = e;
		if (clock_mono_ns() - began > LIMIT_PROGRESS_OUTAGE_S * NS_PER_SEC)
			r->outage = 0; /* the previous outage had ended */
	} while (!run_signal && progress_outage_wait(r->c, &r->outage, r->output.code, &r->output));
}

/* Returns the command's exit status, and sets `e` if there is more to report. */
static int run_result(const struct service_run *r, struct err *e)
{
	const struct task_status *s = &r->task.status;
	const char *why = str_or_empty(s->err);
	int code = s->container ? (int)s->container->exit_code : 0;
	auto_free char *plain = xasprintf("task: non-zero exit (%d)", code);
	bool exited =
		s->state == TASK_COMPLETE || (s->state == TASK_FAILED && code > 0 && code < 256);

	if (!exited && run_stopped(r))
		(void)err_set(e, -ECANCELED, "the task was stopped: %s%s%s", run_stopped(r),
			      *why ? ": " : "", why);
	else if (!exited || (*why && strcmp(why, plain) != 0))
		(void)err_set(e, -EIO, "the task failed: %s",
			      *why ? why : task_state_name(s->state));
	else if (r->output.code)
		(void)err_set(e, -EIO,
			      "the command exited with status %d, but its output is incomplete: %s",
			      code, err_text(&r->output));
	return exited && (code || !r->output.code) ? code : CLI_DAEMON_FAILED;
}

/* Removes the job. After a signal it waits for the task's exit, so that a retry cannot overlap. */
static void run_remove(struct service_run *r)
{
	auto_buf path = CALL_PATH;
	struct err e = ERR_INIT;
	int64_t until = clock_mono_ns() +
			MIN_OF(stop_grace_of(r->task.spec.container), NS_SPAN_MAX) +
			LIMIT_PROGRESS_OUTAGE_S * NS_PER_SEC;
	int rc;

	path_add(&path, "/services/%", r->id);
	do
		rc = call_do(r->c, "DELETE", buf_text(&path), NULL, &e);
	while (progress_outage_wait(r->c, &r->outage, rc, &e));
	if (rc < 0 && !refusal_is_not_found(r->c, &e)) {
		(void)err_wrap(
			&e, "cannot remove job %s; the managers remove it after its task has ended",
			r->id);
		(void)cli_fail(r->c, &e);
	}
	while (rc == 0 && run_signal && r->task.id && !task_state_final(r->task.status.state) &&
	       clock_mono_ns() < until) {
		(void)poll(NULL, 0, RUN_POLL_MS);
		rc = run_read(r, "/tasks/%", r->task.id, &task_view_table, &r->task, &e);
	}
}

static int run_follow(struct service_run *r)
{
	struct err e = ERR_INIT, result = ERR_INIT;
	int status = CLI_DAEMON_FAILED;
	int rc = run_wait(r, TASK_RUNNING, &e);

	if (rc == 0 && !run_signal && r->task.status.container)
		run_output_print(r);
	if (rc == 0)
		rc = run_wait(r, TASK_COMPLETE, &e);
	if (run_signal) {
		(void)fprintf(r->c->err, "Stopping the task.\n");
		status = 128 + run_signal;
	} else if (rc < 0 && refusal_is_not_found(r->c, &e)) {
		(void)err_set(&result, rc, "the task's result is unknown: job %s was removed",
			      r->id);
	} else if (rc < 0) {
		(void)err_set(&result, rc,
			      "the task's result is unknown, and it may still be running; see "
			      "`shoal service ps %s`: %s",
			      r->id, err_text(&e));
	} else {
		status = run_result(r, &result);
	}
	if (r->replaced)
		(void)fprintf(r->c->err,
			      "warning: bytes that are not UTF-8 were replaced in the output: for "
			      "binary data, use base64 or `shoal task exec`\n");
	if (result.code)
		(void)cli_fail(r->c, &result);
	if (rc == 0 || run_signal)
		run_remove(r);
	return status;
}

int cli_service_run(struct cli *c, const struct flags *f)
{
	/* A second signal terminates the process. */
	struct sigaction stop = {.sa_handler = run_on_signal, .sa_flags = (int)SA_RESETHAND};
	struct service_run r = {.c = c};
	struct id_view created = {0};
	struct err e = ERR_INIT;
	int status = 0;

	if (run_create(c, f, &created, &e) < 0) {
		(void)cli_fail(c, &e);
		return CLI_DAEMON_FAILED;
	}
	r.id = str_or_empty(created.id);
	if (flag_true(f, "detach")) {
		(void)fprintf(c->out, "%s\n", r.id);
		(void)fprintf(c->err,
			      "Nothing was checked: see `shoal service ps %s` for the result.\n",
			      r.id);
	} else {
		(void)sigaction(SIGINT, &stop, NULL);
		(void)sigaction(SIGTERM, &stop, NULL);
		(void)signal(SIGPIPE, SIG_IGN);
		status = run_follow(&r);
	}
	table_done(&service_view_table, &r.job);
	table_done(&task_view_table, &r.task);
	table_done(&id_view_table, &created);
	return status;
}
