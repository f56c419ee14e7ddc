/*
 * Parser for templates that consist only of text and placeholders.
 *
 * This syntax differs from Go's, so it has its own parser. A field extends to the closing braces,
 * which allows any label key in {{.Service.Labels.KEY}}, and strings have no escape sequences. The
 * tree is run by the same interpreter as any other.
 */
#include <ctype.h>
#include <string.h>

#include "base/mem.h"
#include "base/template/template_tree.h"

#define QUOTE_MAX 40 /* characters of a template that an error message may quote */

/* Quotes only the first word, because the rest may be part of a secret. */
int tpl_unknown(const struct template_scope *scope, const char *action, struct err *e)
{
	int n = 0;

	while (n < QUOTE_MAX &&
	       (isalnum((unsigned char)action[n]) || action[n] == '.' || action[n] == '_'))
		n++;
	return err_set(e, -EINVAL, "template %s \"%.*s\" is not known: use %s",
		       *action == '.' ? "field" : "function", n, action, scope->names);
}

/* Returns what follows `word` and a space at the start of `action`, or NULL. */
static const char *after_word(const char *action, const char *word)
{
	size_t n = strlen(word);

	return action && strncmp(action, word, n) == 0 && action[n] == ' ' ? action + n + 1 : NULL;
}

/* If `text` is exactly one quoted string without escapes, returns a copy of its contents. */
static char *unquote(const char *text)
{
	size_t n;

	if (!text || *text != '"')
		return NULL;
	n = strcspn(text + 1, "\"\\");
	return strcmp(text + 1 + n, "\"") == 0 ? xstrndup(text + 1, n) : NULL;
}

static int action_parse(const struct template_scope *scope, const char *action,
			struct tpl_node *ret, struct err *e)
{
	auto_free char *key =
		scope->map ? unquote(after_word(after_word(action, "index"), scope->map)) : NULL;

	if (key || *action == '.') {
		ret->kind = TPL_FIELD;
		ret->text = key ? xasprintf("%s.%s", scope->map, key) : xstrdup(action);
		return 0;
	}
	for (const struct template_function *f = scope->functions; f && f->name; f++) {
		const char *rest = after_word(action, f->name);

		if (!rest && strcmp(action, f->name) != 0)
			continue;
		ret->kind = TPL_CALL;
		ret->function = f;
		ret->text = rest ? unquote(rest + strspn(rest, " ")) : NULL;
		if (ret->text)
			return 0;
		return err_set(e, -EINVAL,
			       "template function \"%s\" takes one argument in double quotes",
			       f->name);
	}
	return tpl_unknown(scope, action, e);
}

/* Returns a copy of the text between `from` and `to` without surrounding spaces. */
static char *trimmed_copy(const char *from, const char *to)
{
	while (from < to && *from == ' ')
		from++;
	while (to > from && to[-1] == ' ')
		to--;
	return xstrndup(from, (size_t)(to - from));
}

int tpl_parse_placeholder(const char **at, const char *end, const struct template_scope *scope,
			  struct tpl_nodes *ret, struct err *e)
{
	const char *open = memmem(*at, (size_t)(end - *at), "{{", 2), *close;
	auto_free char *action = NULL;

	if (open != *at) {
		size_t len = (size_t)((open ? open : end) - *at);

		*LIST_ADD(&ret->list) = (struct tpl_node){.bytes = *at, .len = len};
		*at += len;
	}
	if (!open)
		return 0;
	close = memmem(open + 2, (size_t)(end - open - 2), "}}", 2);
	if (!close)
		return err_set(e, -EINVAL, "template has \"{{\" without \"}}\"");
	*at = close + 2;
	action = trimmed_copy(open + 2, close);
	return action_parse(scope, action, LIST_ADD(&ret->list), e);
}

int template_expand_steps(const char *text)
{
	int steps = 1;

	for (; (text = strstr(text, "{{")); text += 2)
		steps += 2;
	return steps;
}
