/*
 * Files of variables in COMPOSE_SYNTAX_EARLIER. See env_file.h.
 *
 * These rules lose parts of values. They must never change, including their line ends, because
 * stored sources and the passwords of backup repositories depend on every detail.
 */
#include <ctype.h>
#include <string.h>

#include "base/str.h"
#include "model/compose/env_file.h"

static void unescape(char *text)
{
	static const char names[] = "nrt", bytes[] = "\n\r\t";
	char *out = text;

	for (; *text; text++) {
		const char *known;

		if (*text != '\\' || !text[1] || text[1] == '$') {
			*out++ = *text;
			continue;
		}
		known = strchr(names, *++text);
		*out++ = (char)(known ? bytes[known - names] : *text);
	}
	*out = 0;
}

/* Reads the value at `start`. Returns its end, or NULL if a quote is not closed. */
static const char *value_read(const char *start, struct compose_assignment *a)
{
	const char quote = *start, *end = start;

	if (quote == '"' || quote == '\'') {
		for (end++; *end && *end != quote; end++)
			end += quote == '"' && *end == '\\' && end[1];
		a->value = xstrndup(start + 1, (size_t)(end - start - 1));
		a->literal = quote == '\'';
		if (!a->literal)
			unescape(a->value);
		return *end ? end + 1 : NULL;
	}
	while (*end && *end != '\n' && (*end != '#' || (end > start && !strchr(" \t", end[-1]))))
		end++;
	while (end > start && isspace((unsigned char)end[-1]))
		end--;
	a->value = xstrndup(start, (size_t)(end - start));
	return end;
}

/* Reads the assignment at `p`. Returns its end, or NULL if it is invalid. */
static const char *assignment_read(const char *p, struct compose_assignment *a)
{
	p += str_has_prefix(p, "export ") ? strlen("export ") : 0;
	a->name = xstrndup(p, strcspn(p, "= \t\r\n"));
	p += strlen(a->name);
	p += strspn(p, " \t\r");
	if (!*a->name || !strchr("=\n#", *p))
		return NULL;
	return *p == '=' ? value_read(p + 1 + strspn(p + 1, " \t"), a) : p;
}

int compose_env_split_earlier(const char *name, const char *text, struct compose_assignments *ret,
			      struct err *e)
{
	auto_free char *copy = xstrdup(text);
	const char *p = copy, *counted = copy;
	size_t line = 1;

	if (!strchr(copy, '\n'))
		for (char *cr = copy; (cr = strchr(cr, '\r'));)
			*cr = '\n';
	for (; *(p += strspn(p, " \t\r\n")); p += strcspn(p, "\n")) {
		struct compose_assignment *a;

		if (*p == '#')
			continue;
		for (; counted < p; counted++)
			line += *counted == '\n';
		a = LIST_ADD(ret);
		a->line = line;
		a->start = (size_t)(p - copy);
		p = assignment_read(p, a);
		if (!p)
			return err_set(e, -EINVAL,
				       "%s:%zu: expected NAME=value, with any quote closed", name,
				       line);
		a->end = (size_t)(p - copy);
	}
	return 0;
}
