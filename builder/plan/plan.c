/*
 * Planning a build: reading the Dockerfile, choosing the target, and planning it for each platform.
 */
#include <ctype.h>
#include <string.h>

#include "base/limits/build/language.h"
#include "builder/plan/planner.h"
#include "model/buildkit/frontend.h"

static int syntax_check(struct planner *p)
{
	const char *frontend = strmap_get(&p->request->args, "BUILDKIT_SYNTAX");
	unsigned line = p->file.directives[DIRECTIVE_SYNTAX].line;

	if (!str_is_set(frontend)) {
		frontend = p->file.directives[DIRECTIVE_SYNTAX].value;
		p->lines = (struct build_lines){line, line};
	}
	if (!frontend || strcmp(frontend, "dockerfile.v0") == 0)
		return 0;
	return bk_frontend_check(frontend, p->e);
}

static int stage_text_add(struct planner *p, const struct instruction *from)
{
	char *name = from->args.n == 3 ? xstrdup(from->args.v[2]) : NULL;

	*LIST_ADD(&p->texts) = (struct stage_text){.from = from, .name = name};
	if (p->texts.n > LIMIT_PLAN_STAGES)
		return err_set(p->e, -EMSGSIZE, "the file has more than %d stages",
			       LIMIT_PLAN_STAGES);
	if (!name)
		return 0;
	for (char *c = name; *c; c++)
		*c = (char)tolower((unsigned char)*c);
	for (size_t i = 0; i < p->texts.n - 1; i++)
		if (strcmp(str_or_empty(p->texts.v[i].name), name) == 0)
			return checks_warn(p, "DuplicateStageName",
					   "the stage on line %u is also named %.100s",
					   p->texts.v[i].from->first_line, name);
	return 0;
}

/* Splits the instructions into stages. */
static int stages_find(struct planner *p)
{
	LIST_EACH (in, &p->file.instructions) {
		int rc = 0;

		p->lines = lines_of(in);
		if (in->keyword == KEYWORD_FROM)
			rc = stage_text_add(p, in);
		else if (p->texts.n > 0)
			p->texts.v[p->texts.n - 1].n_body++;
		else if (in->keyword == KEYWORD_ARG)
			p->n_global_args++;
		else
			rc = err_set(p->e, -EINVAL,
				     "no build stage in current context; put a FROM instruction "
				     "before %s",
				     keyword_name(in->keyword));
		if (rc < 0)
			return rc;
		/* BuildKit counts the inputs of these flags as stages. */
		p->label_stages |= instruction_flag(in, "from") || instruction_flag(in, "mount");
	}
	p->label_stages |= p->texts.n > 1;
	p->lines = (struct build_lines){0};
	if (p->texts.n == 0)
		return err_set(p->e, -EINVAL, "%s has no stage to build; add a FROM instruction",
			       p->options->filename);
	return 0;
}

static int target_find(struct planner *p)
{
	const char *name = p->request->target;

	for (size_t i = p->texts.n; i-- > 0;) {
		p->target = i;
		if (!str_is_set(name) || strcasecmp(name, str_or_empty(p->texts.v[i].name)) == 0)
			return 0;
	}
	(void)err_set(p->e, -EINVAL, "target stage \"%.100s\" could not be found", name);
	return err_suggest(p->e, -EINVAL, stage_suggest(p, name));
}

static int no_cache_stages_check(struct planner *p)
{
	int rc = 0;

	p->lines = (struct build_lines){0};
	STRS_EACH (name, &p->request->no_cache_stages) {
		bool found = false;

		LIST_EACH (text, &p->texts)
			found |= strcasecmp(name, str_or_empty(text->name)) == 0;
		if (!found && rc == 0)
			rc = checks_warn(
				p, NULL,
				"--no-cache-filter is ignored for \"%.100s\": no stage has "
				"that name",
				name);
	}
	return rc;
}

static int file_read(struct planner *p)
{
	int rc = dockerfile_open(p->options->text, p->options->n, &p->file, p->e);

	if (rc == 0) {
		rc = syntax_check(p);
		if (rc == 0)
			rc = checks_init(p);
		if (rc < 0)
			return rc;
		rc = dockerfile_parse(&p->file, p->e);
	}
	p->lines = (struct build_lines){p->file.first_line, p->file.last_line};
	p->lexer = (struct lexer){.escape = p->file.escape, .budget = LIMIT_PLAN_BYTES};
	if (rc == 0)
		rc = stages_find(p);
	if (rc == 0)
		rc = target_find(p);
	return rc < 0 ? rc : no_cache_stages_check(p);
}

/* Applies the request's labels and platform to the resulting image. */
static void target_finish(const struct planner *p, struct plan_stage *stage)
{
	struct image_config *config = &stage->config;

	LIST_EACH (label, &p->request->labels) {
		strmap_set(&config->config.labels, label->key, label->value);
		if (p->request->classic)
			LIST_ADD(&stage->steps)->instruction =
				xasprintf("LABEL %s=%s", label->key, label->value);
	}
	if (p->request->platforms.n == 0)
		return;
	stage->requested = xstrdup(p->platform_text);
	if (p->platform.variant ||
	    strcmp(str_or_empty(config->architecture), p->platform.architecture) != 0)
		str_set(&config->variant, p->platform.variant);
	str_set(&config->os, p->platform.os);
	str_set(&config->architecture, p->platform.architecture);
}

/* Frees the state of the current platform. */
static void platform_done(struct planner *p)
{
	for (size_t i = 0; p->drafts && i < p->texts.n; i++)
		draft_done(&p->drafts[i]);
	free(TAKE_PTR(p->drafts));
	free(TAKE_PTR(p->platform_text));
	words_vars_done(&p->global_vars);
	strs_done(&p->globals);
	table_done(&image_platform_table, &p->platform);
}

static int platform_plan(struct planner *p, const char *platform)
{
	int rc = platform_normalize(platform, &p->platform, p->e);

	if (rc < 0)
		return rc;
	p->platform_text = image_platform_text(&p->platform);
	p->drafts = xcalloc(p->texts.n, sizeof *p->drafts);
	for (size_t i = 0; i < p->texts.n; i++)
		p->drafts[i].text = &p->texts.v[i];
	rc = globals_plan(p);
	for (size_t i = p->request->classic ? 0 : p->target; rc == 0 && i <= p->target; i++)
		rc = stage_plan(p, &p->drafts[i]);
	if (rc == 0) {
		uint32_t index = p->drafts[p->target].index;

		*LIST_ADD(&p->plan.targets) = index;
		target_finish(p, &p->plan.stages.v[index]);
		p->lines = (struct build_lines){0};
	}
	platform_done(p);
	return rc;
}

static void planner_done(struct planner *p)
{
	plan_done(&p->plan);
	dockerfile_done(&p->file);
	LIST_EACH (text, &p->texts)
		free(text->name);
	free(p->texts.v);
	LIST_EACH (resolved, &p->images) {
		free(resolved->key);
		free(resolved->image.name);
		table_done(&image_config_table, &resolved->image.config);
	}
	free(p->images.v);
	strs_done(&p->proxy_env);
	strmap_done(&p->unused_args);
	strs_done(&p->skipped_checks);
}

int plan_make(const struct plan_options *options, struct plan *ret, struct build_lines *ret_lines,
	      struct err *e)
{
	const struct strs *platforms = &options->request->platforms;
	CLEANUP(planner_done)
	struct planner p = {.options = options, .request = options->request, .e = e};
	int rc = file_read(&p);

	args_init(&p);
	for (size_t i = 0; rc == 0 && i < MAX_OF(platforms->n, (size_t)1); i++)
		rc = platform_plan(&p, platforms->n > 0 ? platforms->v[i] : NULL);
	if (rc == 0 && p.request->classic)
		rc = args_check_unused(&p);
	if (rc < 0) {
		*ret_lines = p.lines;
		if (p.file.first_line > 0) /* programs match this phrase of Docker's */
			(void)err_wrap(e, "dockerfile parse error on line %u", p.lines.first);
		else if (p.lines.first > 0)
			(void)err_wrap(e, "%s:%u", options->filename, p.lines.first);
		return rc;
	}
	sources_finish(&p.plan);
	*ret = p.plan;
	p.plan = (struct plan){0};
	return 0;
}
