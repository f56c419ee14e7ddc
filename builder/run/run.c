/*
 * Runs a RUN step, and words its failures as BuildKit does. See run.h.
 */
#include <string.h>

#include "base/limits/build/run.h"
#include "builder/run/run_impl.h"

#define COMMAND_SHOWN 240 /* bytes of a command in a message, which leaves room for the reason */

char *run_command_text(const struct plan_run *run)
{
	static const char specials[] = "\"\\\n\r\t", escapes[] = "\"\\nrt";
	auto_buf text = BUF_INIT(2 * COMMAND_SHOWN);

	for (size_t i = 0; i < run->args.n; i++) {
		for (const char *p = run->args.v[i]; *p; p++) {
			const char *special = strchr(specials, *p);
			bool inside_character = (*p & 0xc0) == 0x80 && text.len < COMMAND_SHOWN + 4;

			if (text.len >= COMMAND_SHOWN && !inside_character)
				return xasprintf("%s...", buf_text(&text));
			if (special)
				(void)buf_addf(&text, "\\%c", escapes[special - specials]);
			else
				(void)buf_addc(&text, *p);
		}
		if (i + 1 < run->args.n)
			(void)buf_addc(&text, ' ');
	}
	return xstrdup(buf_text(&text));
}

static int run_check(const struct plan_run *run, struct err *e)
{
	if (!run->args.n)
		return err_set(e, -EINVAL, "RUN has no command: give it at least one argument");
	if (run->mounts.n > LIMIT_BUILD_MOUNTS)
		return err_set(e, -E2BIG,
			       "RUN has %zu mounts, and the limit is %d: mount directories instead "
			       "of single files",
			       run->mounts.n, LIMIT_BUILD_MOUNTS);
	return 0;
}

static const char *run_network(const struct build_run_options *o, const struct plan_run *run)
{
	if (run->network == PLAN_NETWORK_DEFAULT)
		return o->network;
	return run->network == PLAN_NETWORK_HOST ? "host" : "none";
}

/* The planner has checked that the client granted them. */
static int run_check_entitlements(const struct build_job *job, const struct plan_run *run,
				  struct err *e)
{
	const char *network = str_or_empty(run_network(&job->request->run, run));
	const char *denied;

	if (job->host->deny_host_network && strcmp(network, "host") == 0)
		denied = "network.host";
	else if (job->host->deny_insecure && run->insecure)
		denied = "security.insecure";
	else
		return 0;
	return err_set(
		e, -EPERM,
		"%s is not allowed by the daemon's configuration: build without it, or change "
		"build-deny or builder.entitlements in daemon.json",
		denied);
}

static void run_output(void *arg, enum build_log_stream stream, const void *p, size_t n)
{
	const struct run_mounts *m = arg;

	progress_log(m->job->progress, m->step->vertex, stream, p, n);
}

/* The reason also goes to the output, because the classic API reports only the exit code. */
static int run_failed(struct run_mounts *m, const struct build_exit *exit, struct err *e)
{
	const char *platform = m->step->platform;
	auto_free char *reason = NULL;

	if (!exit->reason[0])
		return err_set(e, -ECHILD, "exit code: %d", exit->code);
	if (exit->not_executed && !run_platform_is_supported(platform))
		reason = xasprintf(
			"%s: this host has no emulator for %s; install qemu-user-static, or "
			"register another in binfmt_misc with the flag F\n",
			exit->reason, platform);
	else
		reason = xasprintf("%s\n", exit->reason);
	run_output(m, BUILD_STDERR, reason, strlen(reason));
	return err_set(e, -ECHILD, "exit code: %d: %.*s", exit->code, (int)strlen(reason) - 1,
		       reason);
}

static int run_process(struct run_mounts *m, const struct strs *lowers, int *ret_exit,
		       struct err *e)
{
	const struct build_job *job = m->job;
	const struct build_workspace *w = m->workspace;
	const struct plan_run *run = m->step->run;
	const struct build_process process = {
		.args = &run->args,
		.env = &m->env,
		.secret_env = m->secret_env,
		.user = run->user,
		.cwd = run->cwd,
		.root = {{lowers->v, lowers->n}, w->upper, w->work, w->options, NULL},
		.scratch_dir = w->dir,
		.mounts = m->list.v,
		.n_mounts = m->list.n,
		.options = &job->request->run,
		.network = run_network(&job->request->run, run),
		.privileged = run->insecure,
		.classic = job->request->classic,
		.output = run_output,
		.arg = m,
		.cancel = job->cancel};
	auto_free char *command = NULL;
	struct build_exit exit;
	int rc = job->host->run(job->host->arg, &process, &exit, e);

	if (rc == 0 && exit.code) {
		*ret_exit = exit.code;
		rc = run_failed(m, &exit, e);
	}
	if (rc == 0 || rc == -ECANCELED)
		return rc;
	command = run_command_text(run);
	(void)err_wrap(e, "process \"%s\" did not complete successfully", command);
	return rc;
}

/* Releases the mounts on return, so that other steps do not wait for the commit. */
static int run_in_workspace(const struct build_job *job, const struct run_step *step,
			    const struct build_workspace *w, int *ret_exit, struct err *e)
{
	CLEANUP(run_mounts_done)
	struct run_mounts m = {.job = job, .step = step, .workspace = w};
	CLEANUP(run_stubs_done) struct run_stubs stubs = {0};
	int rc = run_mounts_open(&m, e);

	if (rc == 0)
		rc = run_stubs_create(&m, &stubs, e);
	if (rc == 0)
		rc = run_process(&m, &stubs.lowers, ret_exit, e);
	if (rc == 0)
		run_stubs_remove(&stubs, w->upper);
	return rc;
}

int run_execute(const struct build_job *job, const struct run_step *step, struct build_state *ret,
		int *ret_exit, struct err *e)
{
	auto_workspace w = {0};
	int rc = run_check(step->run, e);

	if (rc == 0)
		rc = run_check_entitlements(job, step->run, e);
	if (rc == 0)
		rc = workspace_open(job->handle, step->parent, &w, e);
	if (rc == 0)
		rc = run_in_workspace(job, step, &w, ret_exit, e);
	return rc < 0 ? rc : workspace_commit(&w, job->request->epoch_s, job->cancel, ret, e);
}
