/*
 * The template interpreter. See template.h.
 */
#include "base/template/template.h"

#include <assert.h>
#include <string.h>

#include "base/limits/template.h"
#include "base/mem.h"
#include "base/template/template_tree.h"

struct variable {
	char *name;
	struct tpl_value value;
};

struct run {
	const json_t *whole;
	struct template_options options;
	const struct template_scope *scope; /* set only by template_expand() */
	size_t steps, max_steps;
	LIST_OF(struct variable) variables; /* a stack; the innermost is last */
	struct buf *ret;
	struct err *e;
};

/* How the execution of a list of nodes ended. */
enum flow { FLOW_ON = 0, FLOW_BREAK, FLOW_CONTINUE };

static void value_done(struct tpl_value *v)
{
	json_decref(TAKE_PTR(v->v));
	free(TAKE_PTR(v->missing));
	v->nothing = NULL;
}

static void value_set(struct tpl_value *ret, json_t *owned)
{
	value_done(ret);
	ret->v = owned;
}

static json_t *value_ref(const json_t *v)
{
	return json_incref((json_t *)(uintptr_t)v);
}

static int value_require(const struct tpl_value *v, struct err *e)
{
	return v->v ? 0 : err_set(e, -EINVAL, "template: %s", v->missing ? v->missing : "no value");
}

/* Fields */

static char *missing_text(const json_t *at, const char *name)
{
	auto_buf names = BUF_INIT(400);
	const char *key;
	json_t *item;

	if (!json_is_object(at))
		return xasprintf("cannot evaluate field %s: the value is not an object", name);
	json_object_foreach ((json_t *)(uintptr_t)at, key, item)
		if (*key != '.')
			buf_addf(&names, "%s%s", names.len ? ", " : "", key);
	return xasprintf("unknown field %s; available fields: %s", name, buf_text(&names));
}

/* A row of a listing has all of its fields, so none counts as omitted. */
static bool is_row(const json_t *v)
{
	return json_object_get(v, TEMPLATE_ROW) != NULL;
}

/* Falls back to ignoring case, because Docker's Go structs and its JSON differ (ID and Id). */
static const json_t *tpl_member(const json_t *at, const char *name)
{
	const json_t *found = json_object_get(at, name);
	const char *key;
	json_t *item;

	if (found)
		return found;
	json_object_foreach ((json_t *)(uintptr_t)at, key, item)
		if (strcasecmp(key, name) == 0)
			return item;
	return NULL;
}

static void field_follow(const struct run *r, struct tpl_value *v, const char *name)
{
	const json_t *found = tpl_member(v->v, name);
	const char *nothing = NULL;
	json_t *empty = NULL;
	char *missing = NULL;
	bool known = !is_row(v->v) && (!found || json_is_null(found)) && json_is_object(v->v) &&
		     r->options.omitted && r->options.omitted(name, &empty, &nothing);

	if (!found && !known)
		missing = missing_text(v->v, name);
	value_set(v, found ? value_ref(found) : json_incref(empty));
	json_decref(empty);
	v->missing = missing;
	v->nothing = nothing;
}

static int fields_follow(const struct run *r, struct tpl_value *v, const struct strs *fields,
			 size_t n)
{
	for (size_t i = 0; i < n; i++) {
		if (value_require(v, r->e) < 0)
			return -EINVAL;
		field_follow(r, v, fields->v[i]);
	}
	return 0;
}

/* Variables */

static struct variable *variable_find(struct run *r, const char *name)
{
	for (size_t i = r->variables.n; i > 0; i--)
		if (strcmp(r->variables.v[i - 1].name, name) == 0)
			return &r->variables.v[i - 1];
	return NULL;
}

static void variable_add(struct run *r, const char *name, const json_t *value)
{
	struct variable *v = LIST_ADD(&r->variables);

	v->name = xstrdup(name);
	v->value.v = value_ref(value);
}

static void variables_cut(struct run *r, size_t n)
{
	while (r->variables.n > n) {
		struct variable *v = &r->variables.v[--r->variables.n];

		free(v->name);
		value_done(&v->value);
	}
}

static int variable_set(struct run *r, const struct tpl_pipe *p, const struct tpl_value *value)
{
	struct variable *v = p->changes ? variable_find(r, p->names[0]) : NULL;

	if (p->changes && !v)
		return err_set(r->e, -EINVAL, "template: undefined variable %s", p->names[0]);
	if (!v) {
		v = LIST_ADD(&r->variables);
		v->name = xstrdup(p->names[0]);
	}
	value_done(&v->value);
	v->value.v = json_incref(value->v);
	v->value.missing = value->missing ? xstrdup(value->missing) : NULL;
	return 0;
}

/* Commands */

static int pipe_run(struct run *r, const struct tpl_pipe *p, const json_t *dot,
		    struct tpl_value *ret);

/* Evaluates a term without the fields that follow it. */
static int term_begin(struct run *r, const struct tpl_term *t, const json_t *dot,
		      struct tpl_value *ret)
{
	const struct variable *v;

	switch (t->kind) {
	case TERM_DOT:
		value_set(ret, value_ref(dot));
		return 0;
	case TERM_VALUE:
		value_set(ret, json_incref(t->value));
		return 0;
	case TERM_PIPE:
		return pipe_run(r, t->pipe, dot, ret);
	case TERM_VARIABLE:
		if (strcmp(t->name, "$") == 0) {
			value_set(ret, value_ref(r->whole));
			return 0;
		}
		v = variable_find(r, t->name);
		if (!v)
			return err_set(r->e, -EINVAL, "template: undefined variable %s", t->name);
		value_set(ret, json_incref(v->value.v));
		ret->missing = v->value.missing ? xstrdup(v->value.missing) : NULL;
		return 0;
	case TERM_FUNCTION:
		break;
	}
	return err_set(r->e, -EINVAL, "template: %s is a function: put the call in parentheses",
		       t->name);
}

static int term_run(struct run *r, const struct tpl_term *t, const json_t *dot,
		    struct tpl_value *ret)
{
	int rc = term_begin(r, t, dot, ret);

	return rc < 0 ? rc : fields_follow(r, ret, &t->fields, t->fields.n);
}

/* Returns the column title for a label: the last component of its name. */
static json_t *label_title(const char *name)
{
	const char *dot = strrchr(name, '.');
	auto_free char *title = xstrdup(dot ? dot + 1 : name);

	for (char *p = title; (p = strpbrk(p, "-_"));)
		*p = ' ';
	return json_string(title);
}

/* Evaluates {{.Label "name"}}, the only field of a row that takes an argument. */
static int label_run(struct run *r, const struct tpl_command *c, const json_t *dot,
		     struct tpl_value *ret)
{
	const struct tpl_term *t = &c->terms.v[0];
	struct tpl_value name = {0};
	const char *text;
	const json_t *labels, *found;
	int rc = term_begin(r, t, dot, ret);

	if (rc == 0)
		rc = fields_follow(r, ret, &t->fields, t->fields.n - 1);
	if (rc == 0)
		rc = term_run(r, &c->terms.v[1], dot, &name);
	text = json_string_value(name.v);
	labels = json_object_get(ret->v, TEMPLATE_LABELS);
	if (rc == 0 && !text)
		rc = err_set(r->e, -EINVAL, "template: Label takes the name of a label");
	else if (rc == 0 && !labels && !r->options.header)
		rc = err_set(r->e, -EINVAL, "template: this value has no labels");
	if (rc == 0) {
		found = json_object_get(labels, text);
		value_set(ret, r->options.header ? label_title(text)
			       : found           ? value_ref(found)
						 : json_string(""));
	}
	value_done(&name);
	return rc;
}

static bool is_label(const struct tpl_command *c)
{
	const struct tpl_term *t = &c->terms.v[0];

	return c->terms.n == 2 && t->kind != TERM_FUNCTION && t->fields.n &&
	       strcmp(t->fields.v[t->fields.n - 1], "Label") == 0;
}

/* `and` and `or` short-circuit and yield the deciding argument. */
static int tpl_choose(struct run *r, const struct tpl_command *c, const json_t *dot,
		      struct tpl_value *last, struct tpl_value *ret)
{
	bool wanted = strcmp(c->terms.v[0].name, "or") == 0;

	for (size_t i = 1; i < c->terms.n; i++) {
		int rc = term_run(r, &c->terms.v[i], dot, ret);

		if (rc < 0 || tpl_value_true(ret->v) == wanted)
			return rc;
	}
	if (last->v || last->missing) {
		value_done(ret);
		*ret = *last;
		*last = (struct tpl_value){0};
	}
	return 0;
}

static int function_call(struct run *r, const struct tpl_function *f, struct tpl_value *args,
			 size_t n, struct tpl_value *ret)
{
	json_t **values = xcalloc(n + 1, sizeof *values);
	json_t *made = NULL;
	int rc = 0;

	for (size_t i = 0; i < n; i++)
		values[i] = args[i].v;
	if ((int)n < f->min || (f->max >= 0 && (int)n > f->max))
		rc = err_set(r->e, -EINVAL, "template: %s takes %s%d argument%s, not %zu", f->name,
			     f->min == f->max ? "" : "at least ", f->min, f->min == 1 ? "" : "s",
			     n);
	else if (r->options.header && f->plain_in_header)
		made = json_incref(values[0]);
	else
		rc = f->call(values, n, &made, r->e);
	if (rc == 0)
		value_set(ret, made);
	free(values);
	return rc;
}

/* Evaluates the arguments and calls a function. A piped value is the last argument. */
static int function_run(struct run *r, const struct tpl_command *c, const json_t *dot,
			struct tpl_value *last, struct tpl_value *ret)
{
	const struct tpl_function *f = tpl_function_find(c->terms.v[0].name);
	bool piped = last->v || last->missing;
	size_t n = c->terms.n - 1 + piped;
	struct tpl_value *args;
	int rc = 0;

	if (!f->call)
		return tpl_choose(r, c, dot, last, ret);
	args = xcalloc(n + 1, sizeof *args);
	for (size_t i = 0; rc == 0 && i + 1 < c->terms.n; i++)
		rc = term_run(r, &c->terms.v[i + 1], dot, &args[i]);
	if (piped) {
		args[n - 1] = *last;
		*last = (struct tpl_value){0};
	}
	/* Only `not` accepts a missing value. */
	for (size_t i = 0; rc == 0 && i < n; i++)
		if (!args[i].v && strcmp(f->name, "not") == 0)
			value_set(&args[i], json_null());
		else
			rc = value_require(&args[i], r->e);
	if (rc == 0)
		rc = function_call(r, f, args, n, ret);
	for (size_t i = 0; i < n; i++)
		value_done(&args[i]);
	free(args);
	return rc;
}

static int command_run(struct run *r, const struct tpl_command *c, const json_t *dot,
		       struct tpl_value *last, struct tpl_value *ret)
{
	if (c->terms.v[0].kind == TERM_FUNCTION)
		return function_run(r, c, dot, last, ret);
	if (is_label(c))
		return label_run(r, c, dot, ret);
	if (c->terms.n > 1 || last->v || last->missing)
		return err_set(r->e, -EINVAL, "template: only functions take arguments");
	return term_run(r, &c->terms.v[0], dot, ret);
}

static int pipe_run(struct run *r, const struct tpl_pipe *p, const json_t *dot,
		    struct tpl_value *ret)
{
	struct tpl_value last = {0};
	int rc = 0;

	for (size_t i = 0; rc == 0 && i < p->commands.n; i++) {
		struct tpl_value next = {0};

		rc = command_run(r, &p->commands.v[i], dot, &last, &next);
		value_done(&last);
		last = next;
	}
	if (rc == 0 && p->names[0] && !p->names[1])
		rc = variable_set(r, p, &last);
	value_done(ret);
	*ret = last;
	return rc;
}

/* Nodes. These functions return an enum flow or a negative errno. */

static int nodes_run(struct run *r, const struct tpl_nodes *nodes, const json_t *dot);

/* Adds `n` to the steps taken and enforces the limits on steps and output. */
static int steps_take(struct run *r, size_t n)
{
	r->steps += n;
	if (buf_status(r->ret) < 0)
		return err_set(r->e, -EMSGSIZE, "template: the result is too large");
	if (r->steps > r->max_steps)
		return err_set(r->e, -EINVAL, "template takes more than %zu steps", r->max_steps);
	return 0;
}

/* Runs one iteration of {{range}} and binds the item, or key and item. Takes over `key`. */
static int range_iterate(struct run *r, const struct tpl_node *n, json_t *key, json_t *item)
{
	size_t before = r->variables.n;
	int rc;

	if (n->pipe.names[1]) {
		variable_add(r, n->pipe.names[0], key);
		variable_add(r, n->pipe.names[1], item);
	} else if (n->pipe.names[0]) {
		variable_add(r, n->pipe.names[0], item);
	}
	rc = steps_take(r, 1);
	if (rc == 0)
		rc = nodes_run(r, &n->body, item);
	variables_cut(r, before);
	json_decref(key);
	return rc;
}

static int range_object(struct run *r, const struct tpl_node *n, json_t *v)
{
	auto_free const char **keys = tpl_keys(v);
	int rc = FLOW_ON;

	for (size_t i = 0; keys[i] && rc != FLOW_BREAK && rc >= 0; i++)
		rc = range_iterate(r, n, json_string(keys[i]), json_object_get(v, keys[i]));
	return rc;
}

static int range_run(struct run *r, const struct tpl_node *n, const struct tpl_value *v,
		     const json_t *dot)
{
	json_t *item;
	size_t i;
	int rc = FLOW_ON;

	if (!tpl_value_true(v->v))
		return nodes_run(r, &n->otherwise, dot);
	if (json_is_object(v->v)) {
		rc = range_object(r, n, v->v);
	} else if (json_is_array(v->v)) {
		json_array_foreach (v->v, i, item) {
			rc = range_iterate(r, n, json_integer((json_int_t)i), item);
			if (rc == FLOW_BREAK || rc < 0)
				break;
		}
	} else {
		return err_set(r->e, -EINVAL, "template: range needs a list or a map");
	}
	return rc < 0 ? rc : FLOW_ON;
}

static int print_run(struct run *r, const struct tpl_node *n, const struct tpl_value *v)
{
	if (n->pipe.names[0])
		return 0;
	if (value_require(v, r->e) < 0)
		return r->e->code;
	if (json_is_null(v->v) && v->nothing)
		(void)buf_adds(r->ret, v->nothing);
	else
		tpl_value_print(v->v, r->ret);
	return 0;
}

static int node_run(struct run *r, const struct tpl_node *n, const json_t *dot)
{
	struct tpl_value v = {0};
	size_t before = r->variables.n;
	int rc = pipe_run(r, &n->pipe, dot, &v);

	if (rc == 0 && n->kind == TPL_PRINT) {
		rc = print_run(r, n, &v);
	} else if (rc == 0) {
		if (n->kind == TPL_RANGE)
			rc = range_run(r, n, &v, dot);
		else if (tpl_value_true(v.v))
			rc = nodes_run(r, &n->body, n->kind == TPL_WITH ? v.v : dot);
		else
			rc = nodes_run(r, &n->otherwise, dot);
		variables_cut(r, before);
	}
	value_done(&v);
	return rc;
}

static int placeholder_run(struct run *r, const struct tpl_node *n)
{
	const struct template_scope *scope = r->scope;
	int rc;

	assert(scope); /* only templates that were parsed with a scope have such nodes */
	if (n->kind == TPL_CALL) {
		rc = n->function->call(scope->arg, n->text, r->ret, r->e);
		return rc < 0 ? rc : steps_take(r, (size_t)rc);
	}
	rc = scope->field(scope->arg, n->text, r->ret);
	return rc == -EINVAL ? tpl_unknown(scope, n->text, r->e) : 0;
}

static int nodes_run(struct run *r, const struct tpl_nodes *nodes, const json_t *dot)
{
	size_t before = r->variables.n;
	int rc = FLOW_ON;

	LIST_EACH (n, &nodes->list) {
		if (n->kind == TPL_TEXT)
			(void)buf_add(r->ret, n->bytes, n->len);
		else if (n->kind == TPL_FIELD || n->kind == TPL_CALL)
			rc = placeholder_run(r, n);
		else if (n->kind == TPL_BREAK || n->kind == TPL_CONTINUE)
			rc = n->kind == TPL_BREAK ? FLOW_BREAK : FLOW_CONTINUE;
		else
			rc = node_run(r, n, dot);
		if (rc == FLOW_ON)
			rc = steps_take(r, 1);
		if (rc != FLOW_ON)
			break;
	}
	variables_cut(r, before);
	return rc;
}

static bool has_range(const struct tpl_nodes *nodes)
{
	LIST_EACH (n, &nodes->list)
		if (n->kind == TPL_RANGE || has_range(&n->body) || has_range(&n->otherwise))
			return true;
	return false;
}

int template_execute(const char *text, const json_t *value, const struct template_options *options,
		     struct buf *ret, struct err *e)
{
	struct run r = {.whole = value,
			.options = *options,
			.max_steps = LIMIT_TEMPLATE_STEPS,
			.ret = ret,
			.e = e};
	CLEANUP(tpl_done) struct tpl_nodes nodes = {0};
	int rc = tpl_parse(text, true, &nodes, e);

	if (rc == 0 && options->no_range && has_range(&nodes))
		rc = err_set(e, -EINVAL, "range is not supported");
	if (rc == 0)
		rc = nodes_run(&r, &nodes, value);
	free(r.variables.v);
	if (rc > 0)
		return err_set(e, -EINVAL, "template: break and continue only work in a range");
	return rc < 0 ? rc : steps_take(&r, 0);
}

int template_expand(const char *text, size_t n, const struct template_scope *scope, struct buf *ret,
		    struct err *e)
{
	struct run r = {.scope = scope, .max_steps = LIMIT_PLACEHOLDER_STEPS, .ret = ret, .e = e};
	const char *at = text;
	int rc = 0;

	/* One placeholder at a time, so that a large config does not need a large tree. */
	while (rc == 0 && (size_t)(at - text) < n) {
		CLEANUP(tpl_done) struct tpl_nodes nodes = {0};

		rc = tpl_parse_placeholder(&at, text + n, scope, &nodes, e);
		if (rc == 0)
			rc = nodes_run(&r, &nodes, NULL);
	}
	return rc;
}

int template_expand_conditions(const char *text, const struct template_scope *scope,
			       struct buf *ret, struct err *e)
{
	struct run r = {.max_steps = LIMIT_PLACEHOLDER_STEPS, .ret = ret, .e = e};
	CLEANUP(tpl_done) struct tpl_nodes nodes = {0};
	int rc = tpl_parse_conditions(text, scope, &nodes, e);

	return rc < 0 ? rc : nodes_run(&r, &nodes, NULL);
}
