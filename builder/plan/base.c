/*
 * The FROM instruction: a stage's base, and what the stage inherits from it.
 */
#include <string.h>

#include "builder/dockerfile/reader.h"
#include "builder/plan/planner.h"

#define DEFAULT_PATH "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"

/* Drops the settings that describe how the base image was made. */
static void config_clean(struct image_config *config)
{
	struct image_run *run = &config->config;
	char **strings[] = {&config->comment,   &config->docker_version,
			    &config->parent,    &config->container_config,
			    &config->container, &run->hostname,
			    &run->domainname,   &run->image};

	for (size_t i = 0; i < ARRAY_LEN(strings); i++)
		str_set(strings[i], NULL);
	run->attach_stdin = run->attach_stdout = run->attach_stderr = false;
	run->tty = run->open_stdin = run->stdin_once = false;
}

static int base_stage(struct planner *p, struct draft *d, struct draft *base)
{
	const struct plan_stage *planned;
	int rc = draft_require(p, base);

	if (rc == 0)
		rc = lexer_spend(&p->lexer, base->config_size, p->e);
	for (size_t i = 0; rc == 0 && i < base->scope.n; i++) {
		strs_add(&d->scope, base->scope.v[i]);
		rc = lexer_spend(&p->lexer, strlen(base->scope.v[i]) + LEXER_STRING_COST, p->e);
	}
	if (rc != 0)
		return rc;
	planned = &p->plan.stages.v[base->index];
	d->stage.base = (struct plan_input){PLAN_STAGE, base->index};
	str_set(&d->stage.platform, planned->platform);
	table_copy(&image_config_table, &d->stage.config, &planned->config);
	return 0;
}

static void base_empty(const struct planner *p, struct draft *d)
{
	struct image_config *config = &d->stage.config;

	config->os = xstrdup(p->platform.os);
	config->architecture = xstrdup(p->platform.architecture);
	config->variant = xstrdup(p->platform.variant);
	config->rootfs.type = xstrdup("layers");
	config->config.working_dir = p->request->classic ? NULL : xstrdup("/");
}

/* A context of files becomes an empty stage into which they are copied. */
static int base_files(struct planner *p, struct draft *d, const struct origin *o)
{
	struct plan_copy *copy;
	struct plan_input input;
	int rc = source_add(
		p,
		&(struct plan_source){.name = (char *)o->context, .location = (char *)o->location},
		&input);

	if (rc < 0)
		return rc;
	input_read(p, input, "/");
	copy = xcalloc(1, sizeof *copy);
	copy->dest = xstrdup("/");
	*LIST_ADD(&copy->items) = (struct plan_copy_item){.input = input, .path = xstrdup("/")};
	*LIST_ADD(&d->stage.steps) = (struct plan_step){
		.copy = copy,
		.name = xasprintf("[context %s] COPY / /", o->context),
		.instruction = xasprintf("COPY --from=%s / /", o->context),
		.lines = p->lines,
	};
	return 0;
}

static int base_image(struct planner *p, struct draft *d, const struct origin *o,
		      struct resolved_image **ret)
{
	struct image_config *config = &d->stage.config;
	struct resolved_image *found;
	int rc = origin_image(p, o, d->stage.platform, &found);

	if (rc == 0)
		rc = lexer_spend(&p->lexer, found->config_size, p->e);
	if (rc < 0)
		return rc;
	d->stage.image = found->image.state;
	*ret = found;
	if (o->prior_result && !found->image.config.os) {
		base_empty(p, d); /* the result of another build may lack a configuration */
		return 0;
	}
	table_copy(&image_config_table, config, &found->image.config);
	config_clean(config);
	if (p->request->classic)
		config->parent = xstrdup(found->image.config.parent); /* see base_image_resolve() */
	if (!config->os || image_platform_check(d->stage.platform, config, "", NULL) == 0)
		return 0;
	return checks_warn(p, "InvalidBaseImagePlatform",
			   "the base image %.200s is for %s/%s, not %s", found->image.name,
			   config->os, str_or_empty(config->architecture), d->stage.platform);
}

/* Sets the stage's platform from --platform, or to the one that is being built. */
static int platform_choose(struct planner *p, struct draft *d)
{
	const char *flag = instruction_flag(d->text->from, "platform");
	struct image_platform platform;
	auto_free char *text = NULL;
	int rc;

	str_set(&d->stage.platform, p->platform_text);
	if (!str_is_set(flag))
		return 0;
	rc = planner_expand(p, flag, &text);
	if (rc == 0 && !*text)
		return err_set(p->e, -EINVAL,
			       "empty platform value from expression %.100s; declare its variables "
			       "with ARG before the first FROM",
			       flag);
	if (rc == 0)
		rc = platform_normalize(text, &platform, p->e);
	if (rc < 0)
		return rc;
	free(d->stage.platform);
	d->stage.platform = image_platform_text(&platform);
	table_done(&image_platform_table, &platform);
	return 0;
}

/* Finds the base that FROM names: either an earlier stage or an origin. */
static int base_find(struct planner *p, struct draft *d, char **ret_name, struct draft **ret_stage,
		     struct origin *ret)
{
	const char *written = d->text->from->args.v[0];
	int rc = planner_expand(p, written, ret_name);

	if (rc < 0)
		return rc;
	if (!**ret_name)
		return err_set(p->e, -EINVAL,
			       "base name (%.100s) should not be blank; give its variables a value "
			       "with ARG before the first FROM, or with --build-arg",
			       written);
	*ret_stage = draft_find(p, *ret_name, (size_t)(d - p->drafts));
	return *ret_stage ? 0 : origin_find(p, *ret_name, d->stage.platform, ret);
}

static int trigger_parse(struct planner *p, const char *text, struct instruction *ret)
{
	struct instruction_reader reader = {.at = text, .escape = '\\'};
	auto_instruction second = {0};
	int rc = instruction_read(&reader, ret, p->e);

	if (rc == 0 || (rc > 0 && instruction_read(&reader, &second, NULL) != 0))
		rc = err_set(p->e, -EINVAL, "it must be a single instruction");
	if (rc > 0 && ret->keyword == KEYWORD_FROM)
		rc = err_set(p->e, -EINVAL, "FROM isn't allowed as an ONBUILD trigger");
	if (rc > 0)
		rc = lexer_spend(&p->lexer,
				 sizeof *ret + (ret->flags.n + ret->args.n) * LEXER_STRING_COST,
				 p->e);
	return rc < 0 ? err_wrap(p->e, "the base's trigger ONBUILD %.60s", text) : 0;
}

static bool is_counted(const struct instruction *in)
{
	return in->keyword == KEYWORD_ADD || in->keyword == KEYWORD_COPY ||
	       in->keyword == KEYWORD_RUN || in->keyword == KEYWORD_WORKDIR;
}

/* Takes the ONBUILD triggers out of the configuration, and counts the stage's instructions. */
static int instructions_find(struct planner *p, struct draft *d)
{
	struct strs *triggers = &d->stage.config.config.on_build;

	STRS_EACH (text, triggers) {
		struct instruction *trigger = LIST_ADD(&d->triggers);
		int rc = trigger_parse(p, text, trigger);

		if (rc < 0)
			return rc;
		d->n_shown += is_counted(trigger);
	}
	strs_done(triggers);
	for (size_t i = 1; i <= d->text->n_body; i++)
		d->n_shown += is_counted(d->text->from + i);
	d->n_instructions = d->triggers.n + d->text->n_body;
	return 0;
}

static void variables_inherit(struct planner *p, struct draft *d)
{
	struct image_run *run = &d->stage.config.config;

	config_editor_init(&d->editor, CONFIG_BUILD, run, &p->lexer);
	d->editor.classic = p->request->classic;
	if (!words_vars_get(&d->editor.env, "PATH"))
		words_vars_set(&d->editor.env, DEFAULT_PATH);
	words_vars_init(&d->vars, &d->scope);
	STRS_EACH (variable, &run->env) {
		auto_free char *empty = strchr(variable, '=') ? NULL : xasprintf("%s=", variable);

		words_vars_set(&d->vars, empty ? empty : variable);
	}
}

static void stage_describe(const struct planner *p, struct draft *d, const struct origin *o,
			   struct resolved_image *image)
{
	struct plan_stage *stage = &d->stage;

	stage->name = xstrdup(d->text->name);
	stage->no_cache = p->request->no_cache;
	STRS_EACH (name, &p->request->no_cache_stages)
		stage->no_cache |= stage->name && strcasecmp(name, stage->name) == 0;
	stage->from.instruction = xstrdup(d->text->from->text);
	stage->from.lines = p->lines;
	d->n_shown += o->image || o->location;
	if (image)
		stage->from.name = describe_image(p, d, o, image);
}

int base_plan(struct planner *p, struct draft *d)
{
	auto_free char *name = NULL;
	struct resolved_image *image = NULL;
	struct draft *base = NULL;
	struct origin o = {0};
	bool replaced;
	int rc;

	p->lines = lines_of(d->text->from);
	p->lexer.vars = &p->global_vars;
	rc = platform_choose(p, d);
	/* A named context with the name of a stage replaces the whole stage. */
	if (rc == 0 && d->text->name)
		rc = origin_find(p, d->text->name, d->stage.platform, &o);
	replaced = o.context != NULL;
	if (rc == 0 && !replaced) {
		o = (struct origin){0};
		rc = base_find(p, d, &name, &base, &o);
	}
	if (rc != 0)
		return rc;
	if (base) {
		rc = base_stage(p, d, base);
	} else if (o.image) {
		rc = base_image(p, d, &o, &image);
	} else {
		base_empty(p, d);
		rc = o.location ? base_files(p, d, &o) : 0;
	}
	if (rc == 0 && !replaced)
		rc = instructions_find(p, d);
	if (rc != 0)
		return rc;
	variables_inherit(p, d);
	stage_describe(p, d, &o, image);
	d->has_base = true;
	return checks_run(p, d, d->text->from);
}
