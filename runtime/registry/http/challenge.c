/*
 * The parsers for WWW-Authenticate and Link headers. See challenge.h.
 */
#include "runtime/registry/http/challenge.h"

#include <string.h>
#include <strings.h>

#include "base/buf.h"
#include "base/mem.h"

#define VALUE_MAX 4096 /* maximum bytes in one parameter */

void challenge_done(struct challenge *c)
{
	free(c->realm);
	free(c->service);
	free(c->scope);
	*c = (struct challenge){0};
}

static const char *skip(const char *p)
{
	return p + strspn(p, " \t,");
}

static bool is_token(char c)
{
	return c > ' ' && c < 127 && !strchr("()<>@,;:\\\"/[]?={}", c);
}

/* Parses the token or quoted string after "=". Returns its end, or NULL if it is malformed. */
static const char *value_read(const char *p, struct buf *ret)
{
	buf_reset(ret);
	if (*p != '"') {
		size_t n = strcspn(p, ", \t");

		(void)buf_add(ret, p, n);
		return p + n;
	}
	for (p++; *p && *p != '"'; p++) {
		if (*p == '\\' && p[1])
			p++;
		(void)buf_addc(ret, *p);
	}
	return *p ? p + 1 : NULL;
}

static void parameter_put(struct challenge *c, const char *name, size_t n, const struct buf *value)
{
	if (n == 5 && strncasecmp(name, "realm", n) == 0)
		str_set(&c->realm, buf_text(value));
	else if (n == 7 && strncasecmp(name, "service", n) == 0)
		str_set(&c->service, buf_text(value));
	else if (n == 5 && strncasecmp(name, "scope", n) == 0)
		str_set(&c->scope, buf_text(value));
}

/* Parses one challenge's parameters. Returns the start of the next challenge, or NULL on error. */
static const char *parameters_read(const char *p, struct challenge *ret)
{
	auto_buf value = BUF_INIT(VALUE_MAX);

	for (;;) {
		const char *name = skip(p), *end = name;

		while (is_token(*end))
			end++;
		if (end == name || *end != '=')
			return name; /* the end of the header, or the next scheme */
		p = value_read(end + 1, &value);
		if (!p || buf_status(&value) < 0)
			return NULL;
		parameter_put(ret, name, (size_t)(end - name), &value);
	}
}

bool challenge_read(const char *value, struct challenge *ret)
{
	const char *p = skip(value);
	bool found = false;

	while (p && *p) {
		const char *scheme = p;
		struct challenge c = {0};
		size_t n = 0;

		while (is_token(scheme[n]))
			n++;
		if (n == 0)
			break;
		p = parameters_read(scheme + n, &c);
		c.bearer = n == 6 && strncasecmp(scheme, "Bearer", n) == 0;
		if (!p || (!c.bearer && (n != 5 || strncasecmp(scheme, "Basic", n) != 0)) ||
		    (c.bearer && !c.realm) || (ret->bearer && !c.bearer)) {
			challenge_done(&c);
			continue;
		}
		challenge_done(ret);
		*ret = c;
		found = true;
	}
	return found;
}

char *link_next(const char *value)
{
	for (const char *start = strchr(value, '<'), *end; start && (end = strchr(start, '>'));) {
		const char *next = strchr(end, '<');
		auto_free char *parameters = xstrndup(end, strcspn(end, "<"));
		const char *rel = strcasestr(parameters, "rel=");

		/* Like Docker's client, accept a link that names no relation. */
		if (!rel || strcasestr(rel, "next"))
			return xstrndup(start + 1, (size_t)(end - start - 1));
		start = next;
	}
	return NULL;
}
