/*
 * The use of variables in a project's files. See project.h.
 *
 * A variable that is not set is a problem, because an empty password, address or volume name must
 * not be deployed. A source in COMPOSE_SYNTAX_EARLIER keeps the meaning that it was deployed with,
 * and gets a warning wherever the current syntax differs.
 */
#include <string.h>

#include "base/limits/compose.h"
#include "base/str.h"
#include "model/compose/env_file.h"
#include "model/compose/project.h"

static bool is_earlier(const struct compose_project *p)
{
	return p->in->syntax == COMPOSE_SYNTAX_EARLIER;
}

/*
 * Reports each variable at its first use only, so that none hides the others. `assigned` is NULL
 * except in an env file, where it is named instead, since the text after $ may be a password's end.
 */
static void unset_report(struct compose_project *p, const struct compose_node *at,
			 const char *assigned, const struct strs *unset)
{
	__typeof__(compose_warn) *report = is_earlier(p) ? compose_warn : compose_problem;
	bool reported = false;
	const char *how = p->in->checkout
				  ? " with `shoal stack follow-update` and --var or --secret-var"
				  : "";

	STRS_EACH (name, unset) {
		if (p->unset.n > LIMIT_COMPOSE_PROBLEMS || strs_has(&p->unset, name))
			continue;
		strs_add(&p->unset, name);
		p->needs_earlier_syntax |= is_earlier(p);
		if (!assigned)
			report(p, at,
			       "the variable %s is not set; set it%s, or write ${%s:-} if it may "
			       "be empty, or $$ for a literal $",
			       name, how, name);
		else if (!reported)
			report(p, at,
			       "the value of %.60s uses a variable that is not set; put a value "
			       "with a literal $ in single quotes, or set the variable%s",
			       assigned, how);
		reported = true;
	}
}

static void difference_report(struct compose_project *p, const struct compose_node *at)
{
	p->needs_earlier_syntax = true;
	compose_warn(p, at,
		     "this value is read as an earlier release deployed it, which differs from "
		     "Compose; write the value that you mean in single quotes, or deploy the files "
		     "with `shoal stack deploy`");
}

void compose_text_expand(struct compose_project *p, struct compose_node *n, enum compose_use use)
{
	CLEANUP(strmap_done) struct strmap names = {0};
	CLEANUP(strs_done) struct strs unset = {0};
	auto_buf b = BUF_INIT(LIMIT_COMPOSE_FILE), current = BUF_INIT(LIMIT_COMPOSE_FILE);
	const struct strmap *vars = compose_vars(p, n);
	struct err why = ERR_INIT;

	compose_names(n->text, &names);
	LIST_EACH (name, &names)
		(void)compose_variable(p, n, name->key, use);
	if (compose_expand(n->text, p->in->syntax, vars, &unset, &b, &why) < 0) {
		compose_problem(p, n, "%s", err_text(&why));
		n->broken = true;
		return;
	}
	if (!compose_text_charge(p, n, b.len)) {
		n->broken = true;
		return;
	}
	if (is_earlier(p) &&
	    (compose_expand(n->text, COMPOSE_SYNTAX_CURRENT, vars, NULL, &current, &why) < 0 ||
	     !str_same(b.p, current.p)))
		difference_report(p, n);
	/* A secret that is one variable is not deployed empty: it keeps its value in the swarm. */
	if (use == COMPOSE_USE_SECRET && p->in->keeps_secrets && compose_is_variable(n->text))
		strs_done(&unset);
	str_set(&n->text, buf_text(&b));
	unset_report(p, n, NULL, &unset);
	n->broken |= unset.n && !is_earlier(p);
}

static bool assignments_are_same(const struct compose_assignment *a,
				 const struct compose_assignment *b)
{
	return strcmp(a->name, b->name) == 0 && !a->value == !b->value &&
	       str_same(a->value, b->value);
}

/* Reports the first line that the current syntax refuses, or reads differently. */
static void differences_find(struct compose_project *p, const char *path, const char *text,
			     const struct compose_assignments *earlier)
{
	CLEANUP(compose_assignments_done) struct compose_assignments current = {0};
	struct err why = ERR_INIT;
	bool refused = compose_env_split(path, text, COMPOSE_SYNTAX_CURRENT, &current, &why) < 0;
	size_t valid = current.n - (refused && current.n);

	for (size_t i = 0; i < earlier->n; i++) {
		const struct compose_assignment *a = &earlier->v[i];
		/* Only a brace that opens no variable nests differently. */
		const char *brace = a->literal ? NULL : strstr(str_or_empty(a->value), "${");

		while (brace && (brace = strchr(brace + 1, '{')) && brace[-1] == '$' &&
		       (brace - 1 == a->value || brace[-2] != '$'))
			continue;
		if (i >= valid || brace || !assignments_are_same(a, &current.v[i])) {
			difference_report(p, &(struct compose_node){
						     .file = path, .line = a->line, .column = 1});
			return;
		}
	}
}

int compose_env_file_read(struct compose_project *p, const char *path, const char *text,
			  const struct strmap *vars, struct strmap *ret, struct err *e)
{
	CLEANUP(compose_assignments_done) struct compose_assignments all = {0};
	int rc = compose_env_split(path, text, p->in->syntax, &all, e);

	if (rc == 0)
		rc = compose_env_evaluate(path, &all, vars, ret, e);
	if (rc == 0 && is_earlier(p))
		differences_find(p, path, text, &all);
	for (size_t i = 0; i < all.n && !p->in->raw; i++)
		unset_report(
			p, &(struct compose_node){.file = path, .line = all.v[i].line, .column = 1},
			all.v[i].name, &all.v[i].unset);
	return rc;
}
