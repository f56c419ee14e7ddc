/*
 * `stack deploy`, `stack plan`, `stack grants` and `stack config`.
 *
 * Each loads the Compose files and the environment into a stack and reports all problems first.
 */
#include "cli/stack/stack.h"

#include <signal.h>

#include "base/limits/daemon.h"
#include "base/mem.h"
#include "cli/call.h"
#include "cli/caller.h"
#include "cli/message.h"
#include "model/compose/present.h"
#include "model/compose/yaml.h"
#include "cli/service/update/progress.h"
#include "cli/stack/archive_project.h"
#include "cli/stack/stack_relative.h"
#include "cli/stack/stack_remote.h"
#include "cli/stack/stack_session.h"

int cli_stack_config(struct cli *c, const struct flags *f)
{
	auto_buf text = BUF_INIT(LIMIT_HTTP_ANSWER);
	bool raw = flag_true(f, "skip-interpolation");
	struct stack_session s = {.builds = COMPOSE_BUILDS_NEEDED, .raw = raw};
	int status = stack_session_open(c, f, &s);

	if (status == 0)
		compose_present(&s.p, raw ? NULL : &s.stack);
	if (status == 0 && compose_yaml_write(s.p.root, &text) < 0) {
		struct err e = ERR_INIT;

		(void)err_set(&e, -EMSGSIZE, "cannot print the configuration: it is too large");
		status = cli_fail(c, &e);
	}
	if (status == 0)
		(void)fputs(buf_text(&text), c->out);
	stack_session_close(&s);
	return status;
}

int cli_stack_plan(struct cli *c, const struct flags *f)
{
	struct stack_session s = {.shipment.cli = c, .builds = COMPOSE_BUILDS_NEEDED};
	struct err e = ERR_INIT;
	int status = stack_session_open(c, f, &s);

	if (status == 0 && s.in.archive &&
	    archive_builds_resolve(&s.shipment.archive, &s.stack, &e) < 0)
		status = cli_fail(c, &e);
	if (status == 0)
		status = stack_session_confirm(c, &s);
	if (status == 0 && stack_builds_check(&s.stack, &e) < 0)
		status = cli_fail(c, &e);
	if (status == 0 && stack_images_pin(c, &s.stack, flag_text(f, "resolve-image"), &e) < 0)
		status = cli_fail(c, &e);
	if (status == 0 && stack_plan(c, f, &s.p, &s.stack, &e) < 0)
		status = (e.code == -EPERM || e.code == -ENOENT) &&
					 stack_relative_settle(c, &s.stack, true) == 0 &&
					 stack_grants_refuse(c, &s.stack)
				 ? 1
				 : cli_fail(c, &e);
	for (size_t i = 0; status == 0 && i < s.stack.builds.n; i++)
		cli_message(c, "The plan does not build %s, so it lacks the changes of that image.",
			    s.stack.builds.v[i].service);
	stack_session_close(&s);
	return status;
}

int cli_stack_grants(struct cli *c, const struct flags *f)
{
	struct stack_session s = {
		.shipment.cli = c, .builds = COMPOSE_BUILDS_NAMED, .quiet = flag_true(f, "quiet")};
	int status = stack_session_open(c, f, &s);

	if (status == 0)
		(void)stack_relative_settle(c, &s.stack,
					    true); /* a refused source stays a bind mount */
	if (status == 0)
		status = stack_grants_print(c, f, &s.stack);
	stack_session_close(&s);
	return status;
}

/* Deploys one object at a time, and waits for the services. Returns the exit status. */
static int deploy_in_steps(struct cli *c, const struct flags *f, struct stack *s)
{
	const struct progress_options options = progress_options_of(f);
	CLEANUP(progress_set_done) struct progress_set services = {0};
	struct err e = ERR_INIT;

	if (stack_relative_settle(c, s, false) != 0 || stack_grants_refuse(c, s))
		return 1;
	if ((flag_is_set(f, "check-index") && stack_plan_check(c, f, s, &e) < 0) ||
	    stack_apply(c, f, s, &services, &e) < 0)
		return cli_fail(c, &e);
	return progress_wait(c, &services, &options);
}

int cli_stack_deploy(struct cli *c, const struct flags *f)
{
	auto_provenance provenance = {0};
	CLEANUP(strmap_done) struct strmap builds = {0};
	struct stack_session s = {.shipment.cli = c,
				  .quiet = flag_true(f, "quiet"),
				  .builds = !flag_is_set(f, "build") ? COMPOSE_BUILDS_NEEDED
					    : flag_true(f, "build")  ? COMPOSE_BUILDS_READ
								     : COMPOSE_BUILDS_IGNORED};
	struct stack_archive *archive = &s.shipment.archive;
	struct err e = ERR_INIT;
	int status = stack_session_open(c, f, &s);

	if (status == 0 &&
	    stack_provenance_read(f, s.in.archive ? NULL : s.p.dir, &provenance, &e) < 0)
		status = cli_fail(c, &e);
	if (archive->commit)
		provenance.commit = xstrdup(archive->commit);
	if (status == 0 && s.in.archive && archive_builds_resolve(archive, &s.stack, &e) < 0)
		status = cli_fail(c, &e);
	if (status == 0)
		status = stack_session_confirm(c, &s);
	if (status == 0 && stack_images_pin(c, &s.stack, flag_text(f, "resolve-image"), &e) < 0)
		status = cli_fail(c, &e);
	if (status == 0 && s.stack.builds.n)
		status = stack_build_images(c, &s.stack, flag_true(f, "quiet"), &builds);
	if (status == 0 && stack_ship_upload(&s.shipment, s.stack.name, &e) < 0)
		status = cli_fail(c, &e);
	archive_release(archive);
	if (status == 0 && cli_caller_is_gone(c))
		status = 128 + SIGHUP;
	if (status == 0)
		status = stack_remote_deploy(c, f, &s.p, &s.stack, &builds, &provenance);
	if (status == STACK_REMOTE_DECLINED)
		status = deploy_in_steps(c, f, &s.stack);
	stack_session_close(&s);
	return status;
}
