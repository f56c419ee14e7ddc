/*
 * Placeholders with conditions, such as {{if eq .Task.Slot "1"}}primary{{end}}.
 *
 * The text is parsed as a Go template, and each field in the tree is replaced with its value from
 * the scope. That also validates the branches that are not taken. Only comparisons and logic are
 * allowed, which create no large values and no loops, so the cost is linear in the input.
 */
#include <ctype.h>
#include <string.h>

#include "base/limits/template.h"
#include "base/mem.h"
#include "base/template/template_tree.h"

struct binding {
	const struct template_scope *scope;
	struct buf values; /* all values so far, which limits their total size */
	struct err *e;
};

bool template_has_conditions(const char *text)
{
	while ((text = strstr(text, "{{"))) {
		text += 2;
		text += strspn(text, "- \t\r\n");
		if (strncmp(text, "if", 2) == 0 && !isalnum((unsigned char)text[2]))
			return true;
	}
	return false;
}

/* Returns a field's name, such as ".Task.Slot". The caller frees it. */
static char *field_name(const struct tpl_term *t)
{
	struct buf name = BUF_INIT(LIMIT_PLACEHOLDER_GROWTH);

	STRS_EACH (field, &t->fields)
		buf_addf(&name, ".%s", field);
	return buf_take(&name);
}

/* Turns the term into the value of the field `name`. */
static int field_bind(struct binding *b, struct tpl_term *t, const char *name)
{
	size_t from = b->values.len;

	if (b->scope->field(b->scope->arg, name, &b->values) == -EINVAL)
		return tpl_unknown(b->scope, *name ? name : ".", b->e);
	if (buf_status(&b->values) < 0)
		return err_set(b->e, -EMSGSIZE, "the template's values are too large");
	t->kind = TERM_VALUE;
	t->value = json_stringn_nocheck(buf_text(&b->values) + from, b->values.len - from);
	strs_done(&t->fields);
	return 0;
}

/* Rewrites `index MAP "KEY"` as `or MAP.KEY`, which yields its only argument. */
static int index_bind(struct binding *b, struct tpl_command *c)
{
	struct tpl_term *t = c->terms.v;
	auto_free char *map = c->terms.n == 3 && t[1].kind == TERM_DOT ? field_name(&t[1]) : NULL;
	auto_free char *name = NULL;

	if (!map || !b->scope->map || strcmp(map, b->scope->map) != 0 ||
	    !json_is_string(t[2].value) || t[2].fields.n)
		return tpl_unknown(b->scope, "index", b->e);
	name = xasprintf("%s.%s", map, json_string_value(t[2].value));
	str_set(&t[0].name, "or");
	json_decref(t[2].value);
	c->terms.n = 2;
	return field_bind(b, &t[1], name);
}

static bool function_is_allowed(const char *name)
{
	static const char *const allowed[] = {"and", "or", "not", "eq", "ne",
					      "lt",  "le", "gt",  "ge"};

	for (size_t i = 0; i < ARRAY_LEN(allowed); i++)
		if (strcmp(allowed[i], name) == 0)
			return true;
	return false;
}

static int pipe_bind(struct binding *b, struct tpl_pipe *p);

static int term_bind(struct binding *b, struct tpl_term *t)
{
	auto_free char *name = NULL;

	if (t->kind == TERM_DOT) {
		name = field_name(t);
		return field_bind(b, t, name);
	}
	if (t->kind == TERM_VARIABLE || t->fields.n)
		return err_set(b->e, -EINVAL, "template: use only fields that begin with %s",
			       b->scope->names);
	if (t->kind == TERM_FUNCTION && !function_is_allowed(t->name))
		return tpl_unknown(b->scope, t->name, b->e);
	return t->kind == TERM_PIPE ? pipe_bind(b, t->pipe) : 0;
}

static int pipe_bind(struct binding *b, struct tpl_pipe *p)
{
	int rc = p->names[0] ? err_set(b->e, -EINVAL, "template: variables are not supported") : 0;

	LIST_EACH (c, &p->commands) {
		if (rc == 0 && c->terms.n && c->terms.v[0].kind == TERM_FUNCTION &&
		    strcmp(c->terms.v[0].name, "index") == 0)
			rc = index_bind(b, c);
		for (size_t i = 0; rc == 0 && i < c->terms.n; i++)
			rc = term_bind(b, &c->terms.v[i]);
	}
	return rc;
}

static int nodes_bind(struct binding *b, struct tpl_nodes *nodes)
{
	int rc = 0;

	LIST_EACH (n, &nodes->list) {
		if (n->kind != TPL_TEXT && n->kind != TPL_PRINT && n->kind != TPL_IF)
			return err_set(b->e, -EINVAL,
				       "template: range and with are not supported; use if");
		rc = pipe_bind(b, &n->pipe);
		if (rc == 0)
			rc = nodes_bind(b, &n->body);
		if (rc == 0)
			rc = nodes_bind(b, &n->otherwise);
		if (rc < 0)
			break;
	}
	return rc;
}

int tpl_parse_conditions(const char *text, const struct template_scope *scope,
			 struct tpl_nodes *ret, struct err *e)
{
	struct binding b = {.scope = scope, .values = BUF_INIT(LIMIT_PLACEHOLDER_GROWTH), .e = e};
	int rc = tpl_parse(text, false, ret, e);

	if (rc == 0)
		rc = nodes_bind(&b, ret);
	buf_done(&b.values);
	return rc;
}
