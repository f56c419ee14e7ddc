/*
 * The RUN instruction. The planner does not expand its command; the shell does.
 */
#include <string.h>

#include "base/limits/build/language.h"
#include "builder/dockerfile/reader.h"
#include "builder/plan/planner.h"

/*
 * A heredoc that is the whole command is a script, for the shell or for its "#!" line. Any other
 * heredocs are left to the shell.
 */
static int command_set(struct planner *p, const struct image_run *config,
		       const struct instruction *in, struct plan_run *run)
{
	auto_free char *command = NULL;

	if (in->json && in->args.n == 0 && !p->request->classic)
		return err_set(p->e, -EINVAL, "RUN requires at least one argument");
	if (in->json && in->args.n > 0) {
		STRS_EACH (arg, &in->args)
			strs_add(&run->args, arg);
		return 0;
	}
	if (in->heredocs.n == 0 || !in->heredocs.v[0].whole) {
		command = heredocs_join(in, in->args.n > 0 ? in->args.v[0] : "");
	} else {
		const struct heredoc *doc = &in->heredocs.v[0];

		command = heredoc_text(doc);
		if (strncmp(command, "#!", 2) == 0) {
			if (heredoc_name_check(doc, p->e) < 0)
				return -EINVAL;
			run->script = (struct plan_file){xstrdup(doc->name), command};
			command = xasprintf("/dev/pipes/%s", doc->name);
		}
	}
	config_shell_command(config, command, &run->args);
	return 0;
}

static int network_set(struct planner *p, const char *mode, struct plan_run *run)
{
	if (!mode || strcmp(mode, "default") == 0)
		return 0;
	if (strcmp(mode, "none") != 0 && strcmp(mode, "host") != 0)
		return err_set(p->e, -EINVAL,
			       "invalid network mode \"%.60s\"; use default, none or host", mode);
	run->network = strcmp(mode, "none") == 0 ? PLAN_NETWORK_NONE : PLAN_NETWORK_HOST;
	if (run->network == PLAN_NETWORK_HOST && !p->request->run.allow_host_network)
		return err_set(p->e, -EPERM,
			       "network.host is not allowed; build with --allow network.host");
	return 0;
}

static int security_set(struct planner *p, const char *mode, struct plan_run *run)
{
	if (!mode || strcmp(mode, "sandbox") == 0)
		return 0;
	if (strcmp(mode, "insecure") != 0)
		return err_set(p->e, -EINVAL,
			       "invalid security mode \"%.60s\"; use sandbox or insecure", mode);
	if (!p->request->run.allow_insecure)
		return err_set(
			p->e, -EPERM,
			"security.insecure is not allowed; build with --allow security.insecure");
	run->insecure = true;
	return 0;
}

static int strings_spend(struct planner *p, const struct strs *list)
{
	size_t n = 0;

	STRS_EACH (text, list)
		n += strlen(text) + LEXER_STRING_COST;
	return lexer_spend(&p->lexer, n, p->e);
}

static int env_set(struct planner *p, const struct draft *d, struct plan_run *run)
{
	int rc = strings_spend(p, &d->scope);

	if (rc < 0)
		return rc;
	STRS_EACH (variable, &d->scope)
		strs_add(&run->env, variable);
	LIST_EACH (mount, &run->mounts) {
		if (mount->type == PLAN_MOUNT_SSH && !words_vars_get(&d->vars, "SSH_AUTH_SOCK")) {
			*LIST_ADD(&run->env) = xasprintf("SSH_AUTH_SOCK=%s", mount->target);
			break;
		}
	}
	STRS_EACH (variable, &p->proxy_env) {
		auto_free char *name = xstrndup(variable, strcspn(variable, "="));

		if (!words_vars_get(&d->vars, name))
			strs_add(&run->proxy_env, variable);
	}
	return strings_spend(p, &run->proxy_env);
}

/* Sets an entry such as "RUN |1 VERSION=2 /bin/sh -c make # buildkit". */
static int history_set(struct planner *p, const struct draft *d, struct plan_step *step)
{
	auto_buf text = BUF_INIT(LIMIT_PLAN_BYTES);

	(void)buf_adds(&text, "RUN");
	if (d->declared.n > 0)
		(void)buf_addf(&text, " |%zu", d->declared.n);
	for (size_t i = 0; i < d->declared.n && !text.failed; i++)
		(void)buf_addf(&text, " %s=%s", d->declared.v[i],
			       str_or_empty(words_vars_get(&d->vars, d->declared.v[i])));
	STRS_EACH (arg, &step->run->args)
		(void)buf_addf(&text, " %s", arg);
	if (buf_adds(&text, " # buildkit") < 0)
		return lexer_spend(&p->lexer, LIMIT_PLAN_BYTES, p->e);
	step->history = xstrdup(text.p);
	return 0;
}

int run_plan(struct planner *p, struct draft *d, const struct instruction *in,
	     struct plan_step *step)
{
	const struct image_run *config = &d->stage.config.config;
	struct plan_run *run = step->run = xcalloc(1, sizeof *run);
	int rc = network_set(p, instruction_flag(in, "network"), run);

	if (rc == 0)
		rc = security_set(p, instruction_flag(in, "security"), run);
	if (rc == 0 && instruction_flag(in, "device"))
		rc = err_set(p->e, -ENOSYS, "RUN --device is not supported");
	for (size_t i = 0; rc == 0 && i < in->flags.n; i++)
		if (flag_value(in->flags.v[i], "mount"))
			rc = mount_plan(p, d, flag_value(in->flags.v[i], "mount"), run);
	if (rc == 0)
		rc = command_set(p, config, in, run);
	if (rc == 0)
		rc = env_set(p, d, run);
	if (rc == 0)
		rc = history_set(p, d, step);
	if (rc != 0)
		return rc;
	run->user = str_is_set(config->user) ? xstrdup(config->user) : NULL;
	run->classic = p->request->classic;
	run->cwd = config_path(config->working_dir, "");
	for (size_t i = 0; p->request->classic && i < config->volumes.n; i++)
		*LIST_ADD(&run->volumes) = config_path(NULL, config->volumes.v[i]);
	rc = strings_spend(p, &run->volumes);
	return rc < 0 ? rc : strings_spend(p, &run->args);
}
