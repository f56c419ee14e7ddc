/*
 * The Dockerfile lexer. It follows "Environment replacement" in the Dockerfile reference.
 */
#include "builder/dockerfile/words.h"

#include <ctype.h>
#include <string.h>

#include "base/hash.h"
#include "base/limits/build/language.h"
#include "base/text/pattern.h"
#include "base/text/utf8.h"
#include "builder/dockerfile/wildcard.h"

struct words_var {
	size_t at; /* its index in the list */
	UT_hash_handle hh;
	char name[];
};

struct reading {
	const char *at;
	struct lexer *lexer;
	enum words_mode mode;
	char escape;
	unsigned depth; /* of variable references */
	struct buf out;
	struct err *e;
};

/* A reference in braces, such as ${name:-word} or ${name/word/replacement}. */
struct reference {
	const char *name;
	int n_name;
	char modifier;
	bool colon;   /* an empty value counts as unset */
	bool doubled; /* ##, %% or // */
	char *word, *replacement;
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
	*v = (struct words_vars){.list = list};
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

const char *words_vars_get(const struct words_vars *v, const char *name)
{
	return value_of(v, name, strlen(name));
}

/* ---- Words ---- */

int lexer_spend(struct lexer *lexer, size_t n, struct err *e)
{
	lexer->spent += n;
	if (lexer->spent <= lexer->budget)
		return 0;
	return err_set(e, -EMSGSIZE, "the instructions exceed %zu MiB after variable expansion",
		       lexer->budget >> 20);
}

static int put(struct reading *r, const char *text, size_t n)
{
	int rc = lexer_spend(r->lexer, n, r->e);

	return rc < 0 ? rc : buf_add(&r->out, text, n);
}

static int put_text(struct reading *r, const char *text)
{
	return text ? put(r, text, strlen(text)) : 0;
}

/* Returns the length of the first character if it is a Unicode letter, a digit or '_', or 0. */
static size_t name_character(const char *text)
{
	char character[5] = "";
	size_t n;

	if (isascii((unsigned char)*text))
		return isalnum((unsigned char)*text) || *text == '_';
	n = utf8_length((const unsigned char *)text, strnlen(text, sizeof character - 1));
	memcpy(character, text, n);
	return pattern_matches("(*UTF)[\\p{L}\\p{Nd}]", character) ? n : 0;
}

/* As in a shell, a number or one of the special parameters, such as "?", is a name of its own. */
static size_t name_length(const char *text)
{
	size_t n = strspn(text, "0123456789");

	if (n > 0)
		return n;
	if (*text && strchr("@*#?-$!", *text))
		return 1;
	for (size_t more; (more = name_character(text + n));)
		n += more;
	return n;
}

static int expand_until(struct reading *r, char end, bool keep_escapes);

/* Expands the text up to the character `end`, and skips that. */
static int operand_read(struct reading *r, char end, bool keep_escapes, char **ret)
{
	size_t mark = r->out.len;
	int rc = expand_until(r, end, keep_escapes);

	if (rc < 0)
		return rc;
	if (!*r->at)
		return err_set(r->e, -EINVAL, "invalid variable reference: missing '%c'", end);
	r->at++;
	*ret = xstrdup(buf_text(&r->out) + mark);
	buf_cut(&r->out, mark);
	return 0;
}

/* Parses what follows "${". */
static int reference_read(struct reading *r, struct reference *ret)
{
	bool pattern;
	int rc;

	ret->name = r->at;
	ret->n_name = (int)name_length(r->at);
	r->at += ret->n_name;
	ret->colon = *r->at == ':';
	r->at += ret->colon;
	if (ret->n_name == 0 || !*r->at)
		return err_set(r->e, -EINVAL, "invalid variable reference \"${%.60s\"", ret->name);
	ret->modifier = *r->at++;
	if (!strchr(ret->colon ? "-+?" : "}-+?#%/", ret->modifier))
		return err_set(r->e, -EINVAL,
			       "unsupported modifier in substitution \"${%.60s\"; use one of :- :+ "
			       ":? - + ? # ## %% %%%% / //",
			       ret->name);
	if (ret->modifier == '}')
		return 0;
	pattern = strchr("#%/", ret->modifier) != NULL;
	ret->doubled = pattern && *r->at == ret->modifier;
	r->at += ret->doubled;
	if (ret->modifier != '/')
		return operand_read(r, '}', pattern, &ret->word);
	rc = operand_read(r, '/', true, &ret->word);
	return rc < 0 ? rc : operand_read(r, '}', true, &ret->replacement);
}

static int reference_put(struct reading *r, const struct reference *ref, const char *value)
{
	bool set = value && (*value || !ref->colon);
	const struct wildcard_edit edit = {
		.where = ref->modifier == '#'   ? WILDCARD_PREFIX
			 : ref->modifier == '%' ? WILDCARD_SUFFIX
			 : ref->doubled         ? WILDCARD_ALL
						: WILDCARD_FIRST,
		.longest = ref->doubled || ref->modifier == '/',
		.pattern = ref->word,
		.replacement = str_or_empty(ref->replacement),
	};

	switch (ref->modifier) {
	case '}':
		return put_text(r, value);
	case '-':
		return put_text(r, set ? value : ref->word);
	case '+':
		return set ? put_text(r, ref->word) : 0;
	case '?':
		if (set)
			return put_text(r, value);
		return err_set(r->e, -EINVAL, "%.*s: %.200s", MIN_OF(ref->n_name, 100), ref->name,
			       str_is_set(ref->word) ? ref->word
			       : value               ? "is not allowed to be empty"
						     : "is not allowed to be unset");
	default:
		return wildcard_replace(&edit, str_or_empty(value), r->lexer, &r->out, r->e);
	}
}

/* Expands the reference at the current '$'. */
static int variable(struct reading *r)
{
	const char *start = r->at++, *value;
	struct reference ref = {.name = r->at, .modifier = '}'};
	int rc = 0;

	if (r->depth == LIMIT_DOCKERFILE_NESTING)
		return err_set(r->e, -EMSGSIZE, "variable references are nested more than %d deep",
			       LIMIT_DOCKERFILE_NESTING);
	if (*r->at == '{') {
		r->at++;
		r->depth++;
		rc = reference_read(r, &ref);
		r->depth--;
	} else {
		ref.n_name = (int)name_length(r->at);
		r->at += ref.n_name;
	}
	value = value_of(r->lexer->vars, ref.name, (size_t)ref.n_name);
	if (rc == 0 && (ref.n_name == 0 || (!value && r->mode == WORDS_DISPLAY)))
		rc = put(r, start, (size_t)(r->at - start));
	else if (rc == 0)
		rc = reference_put(r, &ref, value);
	free(ref.word);
	free(ref.replacement);
	return rc;
}

static int quoted(struct reading *r, bool keep_escapes)
{
	char quote = *r->at++;
	size_t shown = r->mode == WORDS_DISPLAY;
	int rc = put(r, &quote, shown);

	while (rc == 0 && *r->at && *r->at != quote) {
		if (quote == '"' && *r->at == '$') {
			rc = variable(r);
			continue;
		}
		if (quote == '"' && *r->at == r->escape &&
		    (r->at[1] == '"' || r->at[1] == '$' || r->at[1] == r->escape))
			rc = put(r, r->at++, keep_escapes);
		if (rc == 0)
			rc = put(r, r->at++, 1);
	}
	if (rc < 0)
		return rc;
	if (!*r->at)
		return err_set(r->e, -EINVAL,
			       "unexpected end of statement while looking for matching %s-quote",
			       quote == '"' ? "double" : "single");
	return put(r, r->at++, shown);
}

/* Expands up to an unquoted `end`, or to the end of the text. */
static int expand_until(struct reading *r, char end, bool keep_escapes)
{
	int rc = 0;

	while (rc == 0 && *r->at && *r->at != end) {
		if ((*r->at == '"' || *r->at == '\'') && r->mode != WORDS_HEREDOC) {
			rc = quoted(r, keep_escapes);
		} else if (*r->at == '$') {
			rc = variable(r);
		} else {
			if (*r->at == r->escape)
				rc = put(r, r->at++, keep_escapes);
			if (rc == 0 && *r->at)
				rc = put(r, r->at++, 1);
		}
	}
	return rc;
}

int words_expand(struct lexer *lexer, const char *text, enum words_mode mode, char **ret,
		 struct err *e)
{
	struct reading r = {
		.at = text,
		.lexer = lexer,
		.mode = mode,
		.escape = lexer->escape,
		.out = BUF_INIT(lexer->budget),
		.e = e,
	};
	size_t before = lexer->spent, n = strlen(text);
	int rc;

	if (mode == WORDS_HEREDOC)
		r.escape = '\\';
	rc = expand_until(&r, '\0', false);
	/* Reading takes time even if the text expands to nothing. */
	if (rc == 0)
		rc = lexer_spend(lexer, n - MIN_OF(n, lexer->spent - before), e);
	if (rc == 0)
		*ret = xstrdup(buf_text(&r.out));
	buf_done(&r.out);
	return rc;
}
