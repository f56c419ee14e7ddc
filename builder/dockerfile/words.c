/*
 * The Dockerfile lexer. It follows "Environment replacement" in the Dockerfile reference.
 */
#include "builder/dockerfile/words.h"

#include <ctype.h>
#include <string.h>

#include "base/hash.h"
#include "base/limits/image.h"

#define BLANKS " \t"

struct words_var {
	size_t at; /* its index in the list */
	UT_hash_handle hh;
	char name[];
};

struct reading {
	const char *at;
	struct words_vars *vars;
	struct buf word;
	struct err *e;
};

/* ---- Variables ---- */

static struct words_var *var_find(const struct words_vars *v, const char *name, size_t n)
{
	struct words_var *found;

	HASH_FIND(hh, v->by_name, name, n, found);
	return found;
}

static void var_add(struct words_vars *v, const char *text, size_t n, size_t at)
{
	struct words_var *var = xcalloc(1, sizeof *var + n + 1);

	var->at = at;
	memcpy(var->name, text, n);
	HASH_ADD_KEYPTR(hh, v->by_name, var->name, n, var);
}

void words_vars_init(struct words_vars *v, struct strs *list)
{
	*v = (struct words_vars){.list = list, .left = LIMIT_IMAGE_CONFIG};
	for (size_t i = 0; i < list->n; i++) {
		size_t n = strcspn(list->v[i], "=");

		if (list->v[i][n] && !var_find(v, list->v[i], n))
			var_add(v, list->v[i], n, i);
	}
}

void words_vars_done(struct words_vars *v)
{
	struct words_var *var, *next;

	HASH_ITER (hh, v->by_name, var, next) {
		HASH_DEL(v->by_name, var);
		free(var);
	}
}

void words_vars_set(struct words_vars *v, const char *text)
{
	size_t n = strcspn(text, "=");
	const struct words_var *var = var_find(v, text, n);

	if (var) {
		str_set(&v->list->v[var->at], text);
		return;
	}
	var_add(v, text, n, v->list->n);
	strs_add(v->list, text);
}

static const char *value_of(const struct words_vars *v, const char *name, size_t n)
{
	const struct words_var *var = var_find(v, name, n);

	return var ? v->list->v[var->at] + n + 1 : NULL;
}

/* ---- Words ---- */

static int put(struct reading *r, const char *text, size_t n)
{
	if (n > r->vars->left)
		return err_set(r->e, -EMSGSIZE,
			       "the changes are longer than %u bytes after variable expansion",
			       LIMIT_IMAGE_CONFIG);
	r->vars->left -= n;
	return buf_add(&r->word, text, n);
}

static int put_value(struct reading *r, const char *value)
{
	return value ? put(r, value, strlen(value)) : 0;
}

static size_t name_length(const char *text)
{
	size_t n = 0;

	while (isalnum((unsigned char)text[n]) || text[n] == '_')
		n++;
	return n;
}

/* Expands "{name}", "{name:-word}" or "{name:+word}". The word itself is not expanded. */
static int braces(struct reading *r)
{
	const char *name = r->at + 1, *end = strchr(name, '}'), *value;
	size_t n = name_length(name);

	if (!end || n == 0)
		return err_set(r->e, -EINVAL, "invalid variable reference \"$%.60s\"", r->at);
	value = value_of(r->vars, name, n);
	r->at = end + 1;
	if (name[n] == '}')
		return put_value(r, value);
	if (name[n] != ':' || (name[n + 1] != '-' && name[n + 1] != '+'))
		return err_set(r->e, -EINVAL, "unsupported modifier in substitution: \"${%.60s\"",
			       name);
	if (name[n + 1] == '-' && value && *value)
		return put_value(r, value);
	if ((name[n + 1] == '-') == !(value && *value))
		return put(r, name + n + 2, (size_t)(end - name) - n - 2);
	return 0;
}

static int variable(struct reading *r)
{
	size_t n = name_length(++r->at);
	const char *value;

	if (*r->at == '{')
		return braces(r);
	if (n == 0)
		return put(r, "$", 1);
	value = value_of(r->vars, r->at, n);
	r->at += n;
	return put_value(r, value);
}

static int quoted(struct reading *r)
{
	char quote = *r->at++;
	int rc = 0;

	while (rc == 0 && *r->at && *r->at != quote) {
		if (quote == '"' && *r->at == '$') {
			rc = variable(r);
			continue;
		}
		if (quote == '"' && *r->at == '\\' && r->at[1] && strchr("\"$\\", r->at[1]))
			r->at++;
		rc = put(r, r->at++, 1);
	}
	if (rc == 0 && *r->at++ != quote)
		return err_set(r->e, -EINVAL,
			       "unexpected end of statement while looking for "
			       "matching %s-quote",
			       quote == '"' ? "double" : "single");
	return rc;
}

/* Reads up to an unquoted character from `ends`, or to the end of the text. */
static int word(struct reading *r, const char *ends)
{
	int rc = 0;

	while (rc == 0 && *r->at && !strchr(ends, *r->at)) {
		if (*r->at == '"' || *r->at == '\'') {
			rc = quoted(r);
		} else if (*r->at == '$') {
			rc = variable(r);
		} else {
			r->at += *r->at == '\\' && r->at[1];
			rc = put(r, r->at++, 1);
		}
	}
	return rc;
}

int words_split(const char *text, struct words_vars *vars, struct strs *ret, struct err *e)
{
	struct reading r = {.at = text, .vars = vars, .word = BUF_INIT(LIMIT_IMAGE_CONFIG), .e = e};
	int rc = 0;

	while (rc == 0 && *(r.at += strspn(r.at, BLANKS))) {
		buf_reset(&r.word);
		rc = word(&r, BLANKS);
		if (rc == 0)
			strs_add(ret, buf_text(&r.word));
	}
	buf_done(&r.word);
	return rc;
}

int words_whole(const char *text, struct words_vars *vars, char **ret, struct err *e)
{
	struct reading r = {.at = text, .vars = vars, .word = BUF_INIT(LIMIT_IMAGE_CONFIG), .e = e};
	int rc = word(&r, "");

	if (rc == 0)
		*ret = buf_take(&r.word);
	buf_done(&r.word);
	return rc;
}
