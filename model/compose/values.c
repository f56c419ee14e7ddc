/*
 * Reading typed values from Compose nodes. See values.h.
 */
#include "model/compose/values.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/clock.h"
#include "base/mem.h"
#include "base/parse.h"

static bool values_is_absent(const struct compose_node *n)
{
	return !n || n->type == COMPOSE_NULL;
}

/* Returns a scalar's text, or NULL. A list or map is recorded as a problem. */
static const char *values_text_of(struct compose_project *p, const struct compose_node *n)
{
	if (values_is_absent(n))
		return NULL;
	if (n->type == COMPOSE_TEXT)
		return n->text;
	compose_problem(p, n, "%s%smust be a single value", str_or_empty(n->key),
			n->key ? " " : "");
	return NULL;
}

static void values_wrong(struct compose_project *p, const struct compose_node *n, const char *what)
{
	compose_problem(p, n, "%s%s%.60s is not a %s", str_or_empty(n->key), n->key ? ": " : "",
			n->text, what);
}

static bool values_has_word(const char *words, const char *word)
{
	size_t n = strlen(word);

	for (const char *p = words; p && *p; p += strcspn(p, " "), p += *p == ' ')
		if (strncasecmp(p, word, n) == 0 && (!p[n] || p[n] == ' '))
			return true;
	return false;
}

bool compose_is_default(const struct compose_node *n, const char *plain)
{
	if (n->type != COMPOSE_TEXT)
		return n->n == 0;
	return !*n->text || values_has_word("false no off", n->text) ||
	       values_has_word(plain, n->text);
}

void compose_keys(struct compose_project *p, const struct compose_node *map,
		  const struct compose_key *keys, size_t n, void *data)
{
	if (values_is_absent(map))
		return;
	if (map->type != COMPOSE_MAP) {
		compose_problem(p, map, "%s must be a map", map->key ? map->key : "this");
		return;
	}
	for (size_t i = 0; i < map->n; i++) {
		const struct compose_node *child = map->v[i];
		size_t at = 0;

		if (strncmp(child->key, "x-", 2) == 0)
			continue;
		while (at < n && strcmp(keys[at].name, child->key) != 0)
			at++;
		if (at == n)
			compose_problem(p, child, "unknown key %.60s", child->key);
		else if (keys[at].fn)
			keys[at].fn(p, child, data);
		else if (!compose_is_default(child, keys[at].plain))
			compose_problem(p, child, "%s is not supported: %s", child->key,
					keys[at].why);
	}
}

void compose_keys_check(struct compose_project *p, const struct compose_node *map,
			const char *known)
{
	for (size_t i = 0; map && map->type == COMPOSE_MAP && i < map->n; i++)
		if (strncmp(map->v[i]->key, "x-", 2) != 0 &&
		    !values_has_word(known, map->v[i]->key))
			compose_problem(p, map->v[i], "unknown key %.60s", map->v[i]->key);
}

void compose_text(struct compose_project *p, const struct compose_node *n, char **ret)
{
	const char *text = values_text_of(p, n);

	if (text)
		str_set(ret, text);
}

void compose_bool(struct compose_project *p, const struct compose_node *n, bool *ret)
{
	static const char *const names[] = {"false", "true", "no", "yes", "off", "on", "n", "y"};
	const char *text = values_text_of(p, n);

	if (!text)
		return;
	for (size_t i = 0; i < ARRAY_LEN(names); i++)
		if (strcasecmp(names[i], text) == 0) {
			*ret = i % 2;
			return;
		}
	values_wrong(p, n, "boolean (true or false)");
}

void compose_number(struct compose_project *p, const struct compose_node *n, int64_t min,
		    int64_t max, int64_t *ret)
{
	const char *text = values_text_of(p, n);
	char *end;
	long long v;

	if (!text)
		return;
	errno = 0;
	if (strncmp(text, "0o", 2) == 0 && isdigit((unsigned char)text[2])) /* YAML 1.2 */
		v = strtoll(text + 2, &end, 8);
	else
		v = strtoll(text, &end, 0);
	if (errno || *end || end == text || isspace((unsigned char)*text))
		values_wrong(p, n, "whole number");
	else if (v < min || v > max)
		compose_problem(p, n, "%s: %s is not between %lld and %lld", str_or_empty(n->key),
				text, (long long)min, (long long)max);
	else
		*ret = v;
}

/*
 * Returns whether the mode is of the usual kind: its only special bit is that of /tmp, no class has
 * more rights than the one above it, and whoever may write has all the rights of the owner,
 * including reading.
 */
static bool mode_is_usual(int64_t mode)
{
	const int64_t owner = mode >> 6 & 7;

	for (int64_t shift = 3, above = owner; shift >= 0; shift -= 3) {
		const int64_t rights = mode >> shift & 7;

		if (rights & ~above || (rights & S_IWOTH && rights != owner))
			return false;
		above = rights;
	}
	return mode <= 0777 ? owner & S_IROTH : (mode | 07) == 01777;
}

/* JSON and `docker stack config` write modes in decimal, so 288 must remain valid for 0440. */
void compose_mode(struct compose_project *p, const struct compose_node *n, uint32_t *ret)
{
	int64_t mode = -1;

	compose_number(p, n, 0, 07777, &mode);
	if (mode < 0)
		return;
	if (*n->text != '0' && !n->text[strspn(n->text, "01234567")] && !mode_is_usual(mode) &&
	    mode_is_usual(strtoll(n->text, NULL, 8)))
		compose_problem(p, n,
				"mode: %s is a decimal number, which gives the permissions %#o; "
				"write 0%s, or %#o if you mean those",
				n->text, (unsigned)mode, n->text, (unsigned)mode);
	*ret = (uint32_t)mode;
}

void compose_real(struct compose_project *p, const struct compose_node *n, double *ret)
{
	const char *text = values_text_of(p, n);
	char *end;
	double v;

	if (!text)
		return;
	v = strtod(text, &end);
	if (*end || end == text || !(v >= 0 && v <= 1e9))
		values_wrong(p, n, "number");
	else
		*ret = v;
}

void compose_duration(struct compose_project *p, const struct compose_node *n, int64_t *ret)
{
	const char *text = values_text_of(p, n);
	int64_t v;

	if (!text)
		return;
	if (duration_parse(text, &v) < 0 || v < 0)
		values_wrong(p, n, "duration (like 1m30s)");
	else
		*ret = v;
}

void compose_bytes(struct compose_project *p, const struct compose_node *n, int64_t *ret)
{
	const char *text = values_text_of(p, n);
	int64_t v;

	if (!text)
		return;
	if (size_parse(text, SIZE_DECIMAL, &v) < 0 || v < 0)
		values_wrong(p, n, "size (like 512M)");
	else
		*ret = v;
}

void compose_choice(struct compose_project *p, const struct compose_node *n,
		    const char *const *names, size_t n_names, size_t *ret)
{
	const char *text = values_text_of(p, n);

	if (!text)
		return;
	for (size_t i = 0; i < n_names; i++)
		if (strcmp(names[i], text) == 0) {
			*ret = i;
			return;
		}
	compose_problem(p, n, "%s: %.60s is not allowed here (use %s, ...)", str_or_empty(n->key),
			text, names[0]);
}

void compose_strs(struct compose_project *p, const struct compose_node *n, struct strs *ret)
{
	if (values_is_absent(n))
		return;
	if (n->type != COMPOSE_LIST) {
		const char *text = values_text_of(p, n);

		if (text)
			strs_add(ret, text);
		return;
	}
	for (size_t i = 0; i < n->n; i++) {
		const char *text = values_text_of(p, n->v[i]);

		if (text)
			strs_add(ret, text);
	}
}

void compose_strmap(struct compose_project *p, const struct compose_node *n, struct strmap *ret)
{
	if (values_is_absent(n))
		return;
	if (n->type == COMPOSE_TEXT)
		compose_problem(p, n, "%s must be a map or a list", n->key ? n->key : "this");
	for (size_t i = 0; i < n->n; i++) {
		const struct compose_node *item = n->v[i];
		const char *text = values_text_of(p, item);

		if (n->type == COMPOSE_MAP) {
			strmap_set(ret, item->key, str_or_empty(text));
		} else if (text) {
			size_t len = strcspn(text, "=");
			auto_free char *key = xstrndup(text, len);

			strmap_set(ret, key, text[len] ? text + len + 1 : "");
		}
	}
}

/* Must match isspace(), which values_word_read() uses to find the end of a word. */
#define BLANKS " \t\n\v\f\r"

/* Copies one word with POSIX shell quoting to `out`. Returns its end, or NULL for an open quote. */
static const char *values_word_read(const char *p, char *out)
{
	char quote = 0;

	for (; *p && (quote || !isspace((unsigned char)*p)); p++) {
		if (quote == *p) {
			quote = 0;
		} else if (!quote && (*p == '\'' || *p == '"')) {
			quote = *p;
		} else if (*p == '\\' && quote != '\'' && p[1] &&
			   (!quote || strchr("\"\\$`", p[1]))) {
			*out++ = *++p;
		} else {
			*out++ = *p;
		}
	}
	*out = 0;
	return quote ? NULL : p;
}

void compose_words(struct compose_project *p, const struct compose_node *n, struct strs *ret)
{
	const char *text;

	if (values_is_absent(n) || n->type == COMPOSE_LIST) {
		compose_strs(p, n, ret);
		return;
	}
	text = values_text_of(p, n);
	while (text && *(text += strspn(text, BLANKS))) {
		auto_free char *word = xmalloc(strlen(text) + 1);

		text = values_word_read(text, word);
		if (text)
			strs_add(ret, word);
		else
			compose_problem(p, n, "%s: unterminated quote", str_or_empty(n->key));
	}
}
