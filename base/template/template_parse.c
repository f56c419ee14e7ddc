/*
 * The parser for Go templates. See template_tree.h.
 */
#include <ctype.h>
#include <stdlib.h>
#include <string.h>

#include "base/limits/template.h"
#include "base/mem.h"
#include "base/template/template_tree.h"

struct reader {
	const char *at;
	unsigned depth; /* nesting depth of blocks and parentheses */
	bool trim;      /* the previous action ended in "-}}" */
	bool escapes;   /* \t and \n in text stand for a tab and a newline */
	struct err *e;
};

static void pipe_done(struct tpl_pipe *p);

static void term_done(struct tpl_term *t)
{
	free(t->name);
	json_decref(t->value);
	if (t->pipe)
		pipe_done(t->pipe);
	free(t->pipe);
	strs_done(&t->fields);
}

static void pipe_done(struct tpl_pipe *p)
{
	LIST_EACH (c, &p->commands) {
		LIST_EACH (t, &c->terms)
			term_done(t);
		free(c->terms.v);
	}
	free(p->commands.v);
	free(p->names[0]);
	free(p->names[1]);
	*p = (struct tpl_pipe){0};
}

void tpl_done(struct tpl_nodes *nodes)
{
	LIST_EACH (n, &nodes->list) {
		free(n->text);
		pipe_done(&n->pipe);
		tpl_done(&n->body);
		tpl_done(&n->otherwise);
	}
	free(nodes->list.v);
	*nodes = (struct tpl_nodes){0};
}

static int parse_error(const struct reader *r, const char *why)
{
	if (!*r->at)
		return err_set(r->e, -EINVAL, "template parsing error: %s at the end", why);
	return err_set(r->e, -EINVAL, "template parsing error: %s at \"%.60s\"", why, r->at);
}

static int parse_deeper(struct reader *r)
{
	return ++r->depth > LIMIT_TEMPLATE_DEPTH ? parse_error(r, "nesting is too deep") : 0;
}

static void skip_blanks(struct reader *r)
{
	r->at += strspn(r->at, " \t\r\n");
}

static bool parse_begins(const struct reader *r, const char *sign)
{
	return strncmp(r->at, sign, strlen(sign)) == 0;
}

static size_t parse_name_length(const char *at)
{
	size_t n = 0;

	while (isalnum((unsigned char)at[n]) || at[n] == '_' || (at[n] & 0x80))
		n++;
	return n;
}

static bool takes_word(struct reader *r, const char *word)
{
	size_t n = strlen(word);

	if (parse_name_length(r->at) != n || strncmp(r->at, word, n) != 0)
		return false;
	r->at += n;
	return true;
}

/* Returns true at "}}" or "-}}". */
static bool at_end(const struct reader *r)
{
	return parse_begins(r, "}}") || parse_begins(r, "-}}");
}

/* Strings and numbers */

static bool escape_read(struct reader *r, struct buf *ret)
{
	static const char from[] = "ntr\\\"'abfv0", to[] = "\n\t\r\\\"'\a\b\f\v";
	const char *known = *r->at ? strchr(from, *r->at) : NULL;

	if (!known || *known == '0')
		return false;
	r->at++;
	(void)buf_addc(ret, to[known - from]);
	return true;
}

/* Parses a literal in double quotes, backquotes or single quotes as a string. */
static int parse_text_read(struct reader *r, json_t **ret)
{
	auto_buf b = BUF_INIT(LIMIT_TEMPLATE_VALUE);
	const char *start = r->at;
	char quote = *r->at++;

	while (*r->at && *r->at != quote) {
		char c = *r->at++;

		if (c != '\\' || quote == '`') {
			(void)buf_addc(&b, c);
		} else if (!escape_read(r, &b)) {
			r->at--;
			return parse_error(r, "unknown escape sequence");
		}
	}
	if (!*r->at) {
		r->at = start;
		return parse_error(r, "unterminated string");
	}
	r->at++;
	*ret = json_stringn(buf_text(&b), b.len);
	return *ret ? 0 : parse_error(r, "string is not valid UTF-8");
}

static int parse_number_read(struct reader *r, json_t **ret)
{
	char *end, *real_end;
	double real = strtod(r->at, &real_end);
	long long whole;

	errno = 0;
	whole = strtoll(r->at, &end, 0);
	if (real_end > end)
		*ret = json_real(real);
	else
		*ret = errno ? NULL : json_integer(whole);
	r->at = real_end > end ? real_end : end;
	return *ret && !parse_name_length(r->at) ? 0 : parse_error(r, "malformed number");
}

/* Commands */

static int pipe_read(struct reader *r, struct tpl_pipe *ret);

/* Unlike in Go, a field name may contain '-' and '/': ".Networks.my-net", ".Ports.80/tcp". */
static size_t field_length(const char *at)
{
	size_t n = parse_name_length(at);

	while (n && (at[n] == '-' || at[n] == '/') && parse_name_length(at + n + 1))
		n += 1 + parse_name_length(at + n + 1);
	return n;
}

/* Parses a chain of fields such as ".A.B". */
static int parse_fields_read(struct reader *r, struct strs *ret)
{
	while (*r->at == '.') {
		size_t n = field_length(r->at + 1);
		auto_free char *name = xstrndup(r->at + 1, n);

		if (!n)
			return parse_error(r, "missing field name");
		strs_add(ret, name);
		r->at += n + 1;
	}
	return 0;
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
		return parse_error(r, "missing )");
	r->at++;
	return 0;
}

static int parse_word_read(struct reader *r, struct tpl_term *t)
{
	static const struct {
		const char *word;
		json_t *(*make)(void);
	} words[] = {{"true", json_true}, {"false", json_false}, {"nil", json_null}};

	for (size_t i = 0; i < ARRAY_LEN(words); i++)
		if (takes_word(r, words[i].word)) {
			t->kind = TERM_VALUE;
			t->value = words[i].make();
			return 0;
		}
	t->kind = TERM_FUNCTION;
	t->name = xstrndup(r->at, parse_name_length(r->at));
	if (!tpl_function_find(t->name))
		return parse_error(r, "unknown function");
	r->at += strlen(t->name);
	return 0;
}

static int term_read(struct reader *r, struct tpl_term *t)
{
	char c = *r->at;
	int rc = 0;

	if (c == '.' && !parse_name_length(r->at + 1)) {
		r->at++;
		return 0;
	}
	if (c == '$') {
		t->kind = TERM_VARIABLE;
		t->name = xstrndup(r->at, 1 + parse_name_length(r->at + 1));
		r->at += strlen(t->name);
	} else if (c == '(') {
		rc = parenthesis_read(r, t);
	} else if (c && strchr("\"`'", c)) {
		t->kind = TERM_VALUE;
		return parse_text_read(r, &t->value);
	} else if (isdigit((unsigned char)c) || c == '-' || c == '+') {
		t->kind = TERM_VALUE;
		return parse_number_read(r, &t->value);
	} else if (parse_name_length(r->at)) {
		return parse_word_read(r, t);
	} else if (c != '.') {
		return parse_error(r, "expected an expression");
	}
	return rc < 0 ? rc : parse_fields_read(r, &t->fields);
}

static int command_read(struct reader *r, struct tpl_command *ret)
{
	for (skip_blanks(r); *r->at && *r->at != '|' && *r->at != ')' && !at_end(r); skip_blanks(r))
		if (term_read(r, LIST_ADD(&ret->terms)) < 0)
			return r->e->code;
	return ret->terms.n ? 0 : parse_error(r, "missing command");
}

/* Parses an optional "$x :=", "$x =" or "$i, $x :=" at the start of a pipeline. */
static void names_read(struct reader *r, struct tpl_pipe *ret)
{
	const char *start = r->at;
	char *names[2] = {NULL, NULL};
	size_t n = 0;

	while (n < 2 && *r->at == '$') {
		size_t len = 1 + parse_name_length(r->at + 1);

		names[n++] = xstrndup(r->at, len);
		r->at += len;
		skip_blanks(r);
		if (*r->at != ',')
			break;
		r->at++;
		skip_blanks(r);
	}
	if (n && (parse_begins(r, ":=") || *r->at == '=')) {
		ret->changes = *r->at == '=';
		r->at += ret->changes ? 1 : 2;
		memcpy(ret->names, names, sizeof names);
		return;
	}
	free(names[0]);
	free(names[1]);
	r->at = start;
}

static int pipe_read(struct reader *r, struct tpl_pipe *ret)
{
	skip_blanks(r);
	names_read(r, ret);
	for (;;) {
		if (command_read(r, LIST_ADD(&ret->commands)) < 0)
			return r->e->code;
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
		return parse_error(r, *r->at ? "}} is missing" : "unclosed action");
	r->at += 2;
	return 0;
}

enum stop { STOP_END, STOP_ELSE, STOP_TEXT_END };

static int nodes_read(struct reader *r, struct tpl_nodes *ret, enum stop *ret_stop);

/* Parses a block such as "{{if ...}} ... {{else}} ... {{end}}" after its keyword. */
static int parse_block_read(struct reader *r, struct tpl_node *n)
{
	enum stop stop = STOP_END;

	if (parse_deeper(r) < 0 || pipe_read(r, &n->pipe) < 0 || end_read(r) < 0 ||
	    nodes_read(r, &n->body, &stop) < 0)
		return r->e->code;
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
	return stop == STOP_END ? 0 : parse_error(r, "{{end}} is missing");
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
	const char *end = strstr(r->at, "*/");

	if (!end)
		return parse_error(r, "unclosed comment");
	r->at = end + 2;
	return end_read(r);
}

/* Adds the text up to the next action. Returns true if an action follows. */
static bool text_take(struct reader *r, struct tpl_nodes *ret)
{
	const char *open = strstr(r->at, "{{");
	const char *end = open ? open : r->at + strlen(r->at);
	bool trim = open && open[2] == '-' && !isdigit((unsigned char)open[3]);
	auto_free char *text = NULL;
	size_t len = 0;

	if (r->trim)
		r->at += MIN_OF(strspn(r->at, " \t\r\n"), (size_t)(end - r->at));
	r->trim = false;
	text = xmalloc((size_t)(end - r->at) + 1);
	for (const char *p = r->at; p < end; p++) {
		if (r->escapes && *p == '\\' && p + 1 < end && (p[1] == 't' || p[1] == 'n'))
			text[len++] = *++p == 't' ? '\t' : '\n';
		else
			text[len++] = *p;
	}
	while (trim && len && strchr(" \t\r\n", text[len - 1]))
		len--;
	text[len] = 0;
	if (len) {
		*LIST_ADD(&ret->list) = (struct tpl_node){.text = text, .bytes = text, .len = len};
		text = NULL;
	}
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

int tpl_parse(const char *text, bool escapes, struct tpl_nodes *ret, struct err *e)
{
	struct reader r = {.at = text, .escapes = escapes, .e = e};
	enum stop stop = STOP_TEXT_END;
	int rc = nodes_read(&r, ret, &stop);

	if (rc == 0 && stop != STOP_TEXT_END)
		rc = parse_error(&r, "unexpected {{end}} or {{else}}");
	return rc;
}
