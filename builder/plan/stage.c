/*
 * Planning a stage: turning each of its instructions into a step.
 */
#include <string.h>

#include "base/limits/build/language.h"
#include "builder/plan/planner.h"

void draft_done(struct draft *d)
{
	config_editor_done(&d->editor);
	table_done(&plan_stage_table, &d->stage);
	LIST_EACH (trigger, &d->triggers)
		instruction_done(trigger);
	free(d->triggers.v);
	words_vars_done(&d->vars);
	strs_done(&d->scope);
	strs_done(&d->declared);
}

int draft_require(struct planner *p, struct draft *d)
{
	auto_free char *number = NULL;

	if (d->state == DRAFT_PLANNED)
		return 0;
	if (d->state == DRAFT_NEW) {
		p->wanted = d;
		return PLAN_WAIT;
	}
	number = xasprintf("stage-%td", d - p->drafts);
	return err_set(p->e, -EINVAL,
		       "circular dependency detected on stage: %.100s; this instruction needs that "
		       "stage, which in turn needs this instruction",
		       d->text->name ? d->text->name : number);
}

int stage_add(struct planner *p, struct plan_stage *stage, uint32_t *ret_index)
{
	if (p->plan.stages.n == LIMIT_PLAN_STAGES)
		return err_set(
			p->e, -EMSGSIZE,
			"the build needs more than %d stages and images; build fewer platforms "
			"at once",
			LIMIT_PLAN_STAGES);
	*ret_index = (uint32_t)p->plan.stages.n;
	*LIST_ADD(&p->plan.stages) = *stage;
	*stage = (struct plan_stage){0};
	return 0;
}

static int config_plan(struct planner *p, struct draft *d, const struct instruction *in,
		       struct plan_step *step)
{
	const struct image_run *run = &d->stage.config.config;
	int rc = config_apply(&d->editor, in, p->e);

	if (rc < 0)
		return rc;
	for (size_t i = 0; in->keyword == KEYWORD_ENV && i < d->editor.values.n; i++)
		words_vars_set(&d->vars, d->editor.values.v[i]);
	step->history = describe_config(&d->editor, in->keyword);
	if (in->keyword == KEYWORD_WORKDIR && strcmp(run->working_dir, "/") != 0) {
		step->mkdir = xcalloc(1, sizeof *step->mkdir);
		step->mkdir->path = config_path(NULL, run->working_dir);
		step->mkdir->user = str_is_set(run->user) ? xstrdup(run->user) : NULL;
	}
	return 0;
}

static int instruction_plan(struct planner *p, struct draft *d, const struct instruction *in,
			    struct plan_step *step)
{
	switch (in->keyword) {
	case KEYWORD_ADD:
	case KEYWORD_COPY:
		return copy_plan(p, d, in, step);
	case KEYWORD_ARG:
		return arg_plan(p, d, in, step);
	case KEYWORD_MAINTAINER:
		str_set(&d->stage.config.author, in->args.v[0]);
		step->history = xasprintf("MAINTAINER %s", in->args.v[0]);
		return 0;
	case KEYWORD_RUN:
		return run_plan(p, d, in, step);
	default:
		return config_plan(p, d, in, step);
	}
}

/* Estimates the memory and work for a step, apart from expansions and its history entry. */
static size_t instruction_cost(const struct draft *d, const struct instruction *in)
{
	const struct image_run *run = &d->stage.config.config;
	size_t cost = sizeof(struct plan_step) + strlen(in->text) +
		      strlen(str_or_empty(run->user)) + strlen(str_or_empty(run->working_dir)) +
		      (in->flags.n + in->args.n) * LEXER_STRING_COST;

	LIST_EACH (doc, &in->heredocs)
		cost += strlen(doc->content) + LEXER_STRING_COST;
	return cost;
}

static int step_plan(struct planner *p, struct draft *d)
{
	bool is_trigger = d->next < d->triggers.n;
	const struct instruction *in =
		is_trigger ? &d->triggers.v[d->next] : d->text->from + 1 + d->next - d->triggers.n;
	const char *prefix = is_trigger ? "ONBUILD " : "";
	struct plan_step step = {.lines = lines_of(is_trigger ? d->text->from : in)};
	auto_free char *written = NULL;
	int rc = lexer_spend(&p->lexer, instruction_cost(d, in), p->e);

	p->lines = step.lines;
	p->lexer.vars = &d->vars;
	if (rc == 0)
		rc = instruction_plan(p, d, in, &step);
	if (rc == 0 && !is_trigger)
		rc = checks_run(p, d, in);
	if (rc == 0)
		rc = lexer_spend(&p->lexer, strlen(str_or_empty(step.history)), p->e);
	if (rc != 0) {
		table_done(&plan_step_table, &step);
		if (rc < 0 && is_trigger)
			(void)err_wrap(p->e, "the base's trigger ONBUILD %.60s", in->text);
		return rc;
	}
	if (step.run || step.copy || step.mkdir) {
		auto_free char *shown = describe_instruction(p, in);
		auto_free char *text = xasprintf("%s%s", prefix, shown);

		step.name = describe_position(p, d, text);
	}
	written = describe_redacted(in, in->text);
	step.instruction = xasprintf("%s%s", prefix, written);
	*LIST_ADD(&d->stage.steps) = step;
	d->next++;
	return 0;
}

/* Plans the rest of the draft, or returns PLAN_WAIT. */
static int draft_continue(struct planner *p, struct draft *d)
{
	int rc = d->has_base ? 0 : base_plan(p, d);

	while (rc == 0 && d->next < d->n_instructions)
		rc = step_plan(p, d);
	if (rc != 0)
		return rc;
	p->lines = lines_of(d->text->from);
	config_editor_done(&d->editor);
	rc = config_measure(p, &d->stage.config, &d->config_size);
	if (rc == 0)
		rc = stage_add(p, &d->stage, &d->index);
	d->state = DRAFT_PLANNED;
	return rc;
}

int stage_plan(struct planner *p, struct draft *d)
{
	while (d && d->state != DRAFT_PLANNED) {
		int rc;

		d->state = DRAFT_OPEN;
		rc = draft_continue(p, d);
		if (rc < 0)
			return rc;
		if (rc == PLAN_WAIT) {
			p->wanted->waiter = d;
			d = p->wanted;
		} else {
			d = d->waiter;
		}
	}
	return 0;
}
