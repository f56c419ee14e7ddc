/*
 * Parses the commands and actions of a Go template into a tree. See template_tree.h.
 */
#include <ctype.h>
#include <stdlib.h>
#include <string.h>

#include "base/crypt/secret_memory.h"
#include "base/limits/template.h"
#include "base/mem.h"
#include "base/template/template_reader.h"
#include "base/template/template_tree.h"
#include "base/text/utf8.h"

#define LABEL_FIELD TEMPLATE_SERVICE_LABELS "."
#define LABEL_INDEX "index " TEMPLATE_SERVICE_LABELS " \""

static int parse_deeper(struct reader *r)
{
	return ++r->depth > LIMIT_TEMPLATE_DEPTH ? tpl_error(r, "nesting is too deep") : 0;
}

static void skip_blanks(struct reader *r)
{
	r->at += strspn(r->at, " \t\r\n");
}

static bool parse_begins(const struct reader *r, const char *sign)
{
	return strncmp(r->at, sign, strlen(sign)) == 0;
}

static bool takes_word(struct reader *r, const char *word)
{
	size_t n = strlen(word);

	if (tpl_name_length(r->at) != n || strncmp(r->at, word, n) != 0)
		return false;
	r->at += n;
	return true;
}

/* Returns true at "}}" or "-}}". */
static bool at_end(const struct reader *r)
{
	return parse_begins(r, "}}") || parse_begins(r, "-}}");
}

/* Commands */

static int pipe_read(struct reader *r, struct tpl_pipe *ret);

static int parse_text_read(struct reader *r, json_t **ret)
{
	const char *text = "";
	size_t len = 0;

	if (tpl_literal_read(r, &text, &len) < 0)
		return r->e->code;
	if (!r->tree->scope && !utf8_is_valid(text, len))
		return tpl_error(r, "string is not valid UTF-8");
	*ret = json_stringn_nocheck(text, len);
	return 0;
}

/*
 * Returns the length of a field name. Unlike in Go, it may contain '-' and '/', as in
 * ".Networks.my-net" and ".Ports.80/tcp".
 */
static size_t field_length(const char *at)
{
	size_t n = tpl_name_length(at);

	while (n && (at[n] == '-' || at[n] == '/') && tpl_name_length(at + n + 1))
		n += 1 + tpl_name_length(at + n + 1);
	return n;
}

/* Parses a chain of fields such as ".A.B". */
static int parse_fields_read(struct reader *r, struct strs *ret)
{
	while (*r->at == '.') {
		size_t n = field_length(r->at + 1);
		auto_free char *name = xstrndup(r->at + 1, n);

		if (!n)
			return tpl_error(r, "missing field name");
		syntax_need(r, TEMPLATE_FULL);
		strs_add(ret, name);
		r->at += n + 1;
	}
	return 0;
}

/* Returns the length of a chain of fields. */
static size_t chain_length(const char *at)
{
	size_t n = 0;

	while (at[n] == '.' && field_length(at + n + 1))
		n += 1 + field_length(at + n + 1);
	return n;
}

/* Makes the term a field of the scope. Takes ownership of `name`. */
static void scope_field_set(struct reader *r, struct tpl_term *t, char *name)
{
	t->kind = TERM_FIELD;
	t->name = name;
	if (r->tree->fields)
		strs_add(r->tree->fields, name);
}

/* Parses ".", ".A.B", "$" or "$.A.B" where they refer to the scope. */
static int scope_field_read(struct reader *r, struct tpl_term *t)
{
	bool root = *r->at == '$';
	size_t n = chain_length(r->at + root);

	if (root)
		syntax_need(r, TEMPLATE_FULL);
	scope_field_set(r, t, n ? xstrndup(r->at + root, n) : xstrdup("."));
	r->at += n ? n + root : 1;
	return *r->at == '.' ? tpl_error(r, "missing field name") : 0;
}

static int parenthesis_read(struct reader *r, struct tpl_term *t)
{
	t->kind = TERM_PIPE;
	t->pipe = xcalloc(1, sizeof *t->pipe);
	r->at++;
	if (parse_deeper(r) < 0 || pipe_read(r, t->pipe) < 0)
		return r->e->code;
	r->depth--;
	if (*r->at != ')')
		return tpl_error(r, "missing )");
	r->at++;
	return 0;
}

static int parse_word_read(struct reader *r, struct tpl_term *t)
{
	static const struct {
		const char *word;
		json_t *(*make)(void);
	} words[] = {{"true", json_true}, {"false", json_false}, {"nil", json_null}};
	const struct tpl_function *f;

	for (size_t i = 0; i < ARRAY_LEN(words); i++)
		if (takes_word(r, words[i].word)) {
			t->kind = TERM_VALUE;
			t->value = words[i].make();
			return 0;
		}
	t->kind = TERM_FUNCTION;
	t->name = xstrndup(r->at, tpl_name_length(r->at));
	f = tpl_function_find(r->tree->scope, t->name);
	if (!f && !tpl_scope_function(r->tree->scope, t->name)) {
		auto_free char *why = xasprintf("unknown function \"%.40s\"", t->name);

		/* Any other word is more likely to be a part of a secret than a function. */
		return tpl_error(r, r->at == r->command ? why : "unknown function");
	}
	if (!(f && (f->flags & TPL_LOGIC)) && !parse_begins(r, LABEL_INDEX))
		syntax_need(r, TEMPLATE_FULL);
	r->at += strlen(t->name);
	return 0;
}

static int term_read(struct reader *r, struct tpl_term *t)
{
	char c = *r->at;
	int rc = 0;

	if (++r->tree->terms > LIMIT_TEMPLATE_OPERANDS)
		return tpl_error(r, "too many operands");
	if ((c == '.' && r->scope_dot) ||
	    (c == '$' && r->scope_root && !tpl_name_length(r->at + 1)))
		return scope_field_read(r, t);
	if (c == '.' && !tpl_name_length(r->at + 1)) {
		r->at++;
		return 0;
	}
	if (c == '$') {
		t->kind = TERM_VARIABLE;
		t->name = xstrndup(r->at, 1 + tpl_name_length(r->at + 1));
		r->at += strlen(t->name);
	} else if (c == '(') {
		rc = parenthesis_read(r, t);
	} else if (c && strchr("\"`'", c)) {
		t->kind = TERM_VALUE;
		return parse_text_read(r, &t->value);
	} else if (isdigit((unsigned char)c) || c == '-' || c == '+') {
		t->kind = TERM_VALUE;
		return tpl_number_read(r, &t->value);
	} else if (tpl_name_length(r->at)) {
		return parse_word_read(r, t);
	} else if (c != '.') {
		return tpl_error(r, "expected an expression");
	}
	return rc < 0 ? rc : parse_fields_read(r, &t->fields);
}

static int command_read(struct reader *r, struct tpl_command *ret)
{
	skip_blanks(r);
	for (r->command = r->at; *r->at && *r->at != '|' && *r->at != ')' && !at_end(r);
	     skip_blanks(r)) {
		struct tpl_term *t = LIST_ADD(&ret->terms);
		const char *start = r->at;

		if (term_read(r, t) < 0)
			return r->e->code;
		t->length = (size_t)(r->at - start);
	}
	return ret->terms.n ? 0 : tpl_error(r, "missing command");
}

/* Parses an optional "$x :=", "$x =" or "$i, $x :=" at the start of a pipeline. */
static void names_read(struct reader *r, struct tpl_pipe *ret)
{
	char *start = r->at;
	char *names[2] = {NULL, NULL};
	size_t n = 0;

	while (n < 2 && *r->at == '$') {
		size_t len = 1 + tpl_name_length(r->at + 1);

		names[n++] = xstrndup(r->at, len);
		r->at += len;
		skip_blanks(r);
		if (*r->at != ',')
			break;
		r->at++;
		skip_blanks(r);
	}
	if (n && (parse_begins(r, ":=") || *r->at == '=')) {
		syntax_need(r, TEMPLATE_FULL);
		ret->changes = *r->at == '=';
		r->at += ret->changes ? 1 : 2;
		memcpy(ret->names, names, sizeof names);
		return;
	}
	free(names[0]);
	free(names[1]);
	r->at = start;
}

/* Turns `index .Service.Labels "KEY"` into a field, whose cost is not that of all labels. */
static void label_index_fold(struct reader *r, struct tpl_command *c)
{
	struct tpl_term *t = c->terms.v;
	const char *key = c->terms.n == 3 ? json_string_value(t[2].value) : NULL;

	if (!key || !*key || strlen(key) != json_string_length(t[2].value) ||
	    t[0].kind != TERM_FUNCTION || strcmp(t[0].name, "index") != 0 ||
	    t[1].kind != TERM_FIELD || strcmp(t[1].name, TEMPLATE_SERVICE_LABELS) != 0)
		return;
	free(t[0].name);
	scope_field_set(r, &t[0], xasprintf(LABEL_FIELD "%s", key));
	t[0].length = t[2].length;
	tpl_term_done(&t[1]);
	tpl_term_done(&t[2]);
	c->terms.n = 1;
}

static int pipe_read(struct reader *r, struct tpl_pipe *ret)
{
	skip_blanks(r);
	names_read(r, ret);
	for (;;) {
		if (command_read(r, LIST_ADD(&ret->commands)) < 0)
			return r->e->code;
		if (ret->commands.n == 1)
			label_index_fold(r, ret->commands.v);
		if (*r->at != '|')
			return 0;
		r->at++;
	}
}

/* Actions */

/* Parses "}}", or "-}}", which trims the whitespace that follows. */
static int end_read(struct reader *r)
{
	skip_blanks(r);
	r->trim = *r->at == '-';
	r->at += r->trim;
	if (!parse_begins(r, "}}"))
		return tpl_error(r, *r->at ? "}} is missing" : "unclosed action: no }}");
	r->at += 2;
	return 0;
}

enum stop { STOP_END, STOP_ELSE, STOP_TEXT_END };

static int nodes_read(struct reader *r, struct tpl_nodes *ret, enum stop *ret_stop);

/* Parses a block such as "{{if ...}} ... {{else}} ... {{end}}" after its keyword. */
static int parse_block_read(struct reader *r, struct tpl_node *n)
{
	enum stop stop = STOP_END;
	bool scope_dot = r->scope_dot;

	if (n->kind == TPL_RANGE && r->tree->no_range)
		return err_set(r->e, -EINVAL, "range is not supported");
	if (parse_deeper(r) < 0 || pipe_read(r, &n->pipe) < 0 || end_read(r) < 0)
		return r->e->code;
	if (n->kind == TPL_IF) {
		r->has_if = true;
	} else {
		syntax_need(r, TEMPLATE_FULL);
		r->scope_dot = false;
	}
	if (nodes_read(r, &n->body, &stop) < 0)
		return r->e->code;
	r->scope_dot = scope_dot;
	if (stop == STOP_ELSE) {
		skip_blanks(r);
		/* "{{else if ...}}" is a nested block that shares the {{end}}. */
		if (takes_word(r, "if") || takes_word(r, "with")) {
			struct tpl_node *inner = LIST_ADD(&n->otherwise.list);

			inner->kind = r->at[-1] == 'f' ? TPL_IF : TPL_WITH;
			if (parse_block_read(r, inner) < 0)
				return r->e->code;
			stop = STOP_END;
		} else if (end_read(r) < 0 || nodes_read(r, &n->otherwise, &stop) < 0) {
			return r->e->code;
		}
	}
	r->depth--;
	return stop == STOP_END ? 0 : tpl_error(r, "{{end}} is missing");
}

/* Parses the name and the optional argument after "template", "block" or "define". */
static int invocation_read(struct reader *r, struct tpl_node *n, bool has_argument)
{
	if (r->tree->no_range)
		return err_set(r->e, -EINVAL, "named templates are not supported");
	syntax_need(r, TEMPLATE_FULL);
	n->kind = TPL_TEMPLATE;
	skip_blanks(r);
	if (*r->at != '"' && *r->at != '`')
		return tpl_error(r, "expected the name of a template in quotes");
	if (tpl_literal_read(r, &n->bytes, &n->len) < 0)
		return r->e->code;
	skip_blanks(r);
	if (has_argument && !at_end(r) && pipe_read(r, &n->pipe) < 0)
		return r->e->code;
	return end_read(r);
}

/* Parses a {{block}} or {{define}} after its keyword. */
static int definition_read(struct reader *r, struct tpl_node *n, bool has_argument)
{
	const struct reader outer = *r;
	struct tpl_tree *tree = r->tree;
	struct tpl_nodes body = {0};
	enum stop stop = STOP_END;
	int rc;

	if (parse_deeper(r) < 0 || invocation_read(r, n, has_argument) < 0)
		return r->e->code;
	if (json_object_get(tree->names, n->bytes))
		return tpl_error(r, "a template is defined twice");
	r->scope_dot = r->scope_root = false;
	rc = nodes_read(r, &body, &stop);
	r->scope_dot = outer.scope_dot;
	r->scope_root = outer.scope_root;
	r->depth--;
	if (!tree->names)
		tree->names = json_object();
	json_object_set_new_nocheck(tree->names, n->bytes,
				    json_integer((json_int_t)tree->definitions.n));
	*LIST_ADD(&tree->definitions) = body;
	return rc < 0 || stop == STOP_END ? rc : tpl_error(r, "{{end}} is missing");
}

/* Returns the name of the field if that is all that the `n` bytes of an action have, or NULL. */
static char *lone_field_name(const struct reader *r, size_t n)
{
	const size_t key = strlen(LABEL_INDEX);

	if (parse_begins(r, LABEL_INDEX))
		return n > key + 1 && key + strcspn(r->at + key, "\"\\") == n - 1 &&
				       r->at[n - 1] == '"'
			       ? xasprintf(LABEL_FIELD "%.*s", (int)(n - key - 1), r->at + key)
			       : NULL;
	if (!parse_begins(r, LABEL_FIELD))
		return n && chain_length(r->at) == n ? xstrndup(r->at, n) : NULL;
	for (size_t i = 0; i < n; i++)
		if (strchr("|\t\r\n", r->at[i]))
			return NULL;
	return memcmp(r->at + n - 2, " -", 2) != 0 ? xstrndup(r->at, n) : NULL;
}

/* Parses an action of TEMPLATE_FIELDS, in which a label's key extends to the closing braces. */
static bool lone_field_take(struct reader *r, struct tpl_nodes *ret)
{
	char *close = r->scope_dot ? memmem(r->at, (size_t)(r->end - r->at), "}}", 2) : NULL;
	struct tpl_command *command;
	struct tpl_node *node;
	char *name;
	size_t n;

	if (!close)
		return false;
	r->at += strspn(r->at, " ");
	for (n = (size_t)(close - r->at); n && r->at[n - 1] == ' ';)
		n--;
	name = lone_field_name(r, n);
	if (!name)
		return false;
	node = LIST_ADD(&ret->list);
	node->kind = TPL_PRINT;
	command = LIST_ADD(&node->pipe.commands);
	scope_field_set(r, LIST_ADD(&command->terms), name);
	r->at = close + 2;
	return true;
}

static int action_read(struct reader *r, struct tpl_nodes *ret)
{
	static const struct {
		const char *word;
		enum tpl_kind kind;
	} words[] = {{"if", TPL_IF},
		     {"range", TPL_RANGE},
		     {"with", TPL_WITH},
		     {"break", TPL_BREAK},
		     {"continue", TPL_CONTINUE}};
	struct tpl_node *n = LIST_ADD(&ret->list);

	if (takes_word(r, "template"))
		return invocation_read(r, n, true);
	if (takes_word(r, "block"))
		return definition_read(r, n, true);
	if (takes_word(r, "define")) /* `n` stays an empty text */
		return definition_read(r, &(struct tpl_node){0}, false);
	n->kind = TPL_PRINT;
	for (size_t i = 0; i < ARRAY_LEN(words) && n->kind == TPL_PRINT; i++)
		if (takes_word(r, words[i].word))
			n->kind = words[i].kind;
	if (n->kind == TPL_BREAK || n->kind == TPL_CONTINUE)
		return end_read(r);
	if (n->kind != TPL_PRINT)
		return parse_block_read(r, n);
	return pipe_read(r, &n->pipe) < 0 ? r->e->code : end_read(r);
}

static int comment_skip(struct reader *r)
{
	char *end = strstr(r->at, "*/");

	if (!end)
		return tpl_error(r, "unclosed comment");
	r->at = end + 2;
	return end_read(r);
}

/* Decodes \t and \n in place, as Docker's CLI does. Returns the new length. */
static size_t text_unescape(char *text, const char *end)
{
	size_t len = 0;

	for (const char *p = text; p < end; p++) {
		if (*p == '\\' && p + 1 < end && (p[1] == 't' || p[1] == 'n'))
			text[len++] = *++p == 't' ? '\t' : '\n';
		else
			text[len++] = *p;
	}
	return len;
}

/* Adds the text up to the next action. Returns true if an action follows. */
static bool text_take(struct reader *r, struct tpl_nodes *ret)
{
	char *open = memmem(r->at, (size_t)(r->end - r->at), "{{", 2);
	char *end = open ? open : r->end;
	bool trim = open && open[2] == '-' && !isdigit((unsigned char)open[3]);
	size_t len;

	if (r->trim)
		skip_blanks(r);
	r->trim = false;
	len = r->tree->scope ? (size_t)(end - r->at) : text_unescape(r->at, end);
	if (trim)
		syntax_need(r, TEMPLATE_CONDITIONS);
	while (trim && len && r->at[len - 1] && strchr(" \t\r\n", r->at[len - 1]))
		len--;
	if (len)
		*LIST_ADD(&ret->list) = (struct tpl_node){.bytes = r->at, .len = len};
	r->at = open ? open + 2 + trim : end;
	return open != NULL;
}

static int nodes_read(struct reader *r, struct tpl_nodes *ret, enum stop *ret_stop)
{
	for (;;) {
		int rc;

		if (!text_take(r, ret)) {
			*ret_stop = STOP_TEXT_END;
			return 0;
		}
		if (lone_field_take(r, ret))
			continue;
		syntax_need(r, TEMPLATE_CONDITIONS);
		skip_blanks(r);
		if (takes_word(r, "end")) {
			*ret_stop = STOP_END;
			return end_read(r);
		}
		if (takes_word(r, "else")) {
			*ret_stop = STOP_ELSE;
			return 0;
		}
		rc = parse_begins(r, "/*") ? comment_skip(r) : action_read(r, ret);
		if (rc < 0)
			return rc;
	}
}

int tpl_parse(const char *text, size_t n, struct tpl_tree *tree, struct err *e)
{
	bool swarm = tree->scope != NULL;
	struct reader r = {
		.tree = tree, .original = text, .scope_dot = swarm, .scope_root = swarm, .e = e};
	enum stop stop = STOP_TEXT_END;
	int rc;

	tree->source = swarm && tree->scope->secret ? secret_new(n + 1) : xcalloc(1, n + 1);
	tree->len = n;
	r.at = memcpy(tree->source, text, n);
	r.end = r.at + n;
	rc = nodes_read(&r, &tree->nodes, &stop);
	if (rc == 0 && stop != STOP_TEXT_END)
		rc = tpl_error(&r, "unexpected {{end}} or {{else}}");
	if (tree->syntax == TEMPLATE_CONDITIONS && !r.has_if)
		tree->syntax = TEMPLATE_FULL;
	return rc;
}

int template_describe(const char *text, struct strs *fields, struct err *e)
{
	static const struct template_scope scope;
	CLEANUP(tpl_done)
	struct tpl_tree tree = {.scope = &scope, .fields = fields};
	struct err ignored;
	int rc = tpl_parse(text, strlen(text), &tree, e ? e : &ignored);

	return rc < 0 ? rc : (int)tree.syntax;
}
