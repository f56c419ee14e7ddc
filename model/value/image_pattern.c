/*
 * Glob patterns for image names, with the syntax of Go's path.Match. See image_ref_match().
 */
#include <string.h>

#include "base/limits/image.h"
#include "base/mem.h"
#include "base/str.h"
#include "model/value/image_ref.h"

/* Reads one possibly escaped character of a class. Returns NULL if the pattern ends there. */
static const char *class_char(const char *p, unsigned char *ret)
{
	if (*p == '\\')
		p++;
	if (*p == '\0')
		return NULL;
	*ret = (unsigned char)*p;
	return p + 1;
}

/*
 * Reads the class after a '[' and tests whether it contains `c`. Returns the position after the
 * closing bracket, or NULL if the class is malformed.
 */
static const char *class_read(const char *p, unsigned char c, bool *ret_in)
{
	bool negated = *p == '^', in = false;

	p += negated;
	for (bool first = true; first || *p != ']'; first = false) {
		unsigned char lo, hi;

		if (*p == '-' || *p == ']')
			return NULL;
		p = class_char(p, &lo);
		if (!p)
			return NULL;
		hi = lo;
		if (*p == '-') {
			if (p[1] == ']')
				return NULL;
			p = class_char(p + 1, &hi);
			if (!p)
				return NULL;
		}
		in |= c >= lo && c <= hi;
	}
	*ret_in = in != negated;
	return p + 1;
}

/*
 * Matches `c` against one element other than '*'. Returns the next element, or NULL if malformed.
 */
static const char *element_read(const char *p, unsigned char c, bool *ret_match)
{
	switch (*p) {
	case '[':
		p = class_read(p + 1, c, ret_match);
		return p;
	case '?':
		*ret_match = c != '/';
		return p + 1;
	case '\\':
		p++;
		if (*p == '\0')
			return NULL;
		break;
	default:
		break;
	}
	*ret_match = (unsigned char)*p == c;
	return p + 1;
}

static bool pattern_valid(const char *p)
{
	bool ignored = false;

	while (p && *p)
		p = *p == '*' ? p + 1 : element_read(p, 'a', &ignored);
	return p != NULL;
}

/* `p` must be valid. Only the last '*' needs backtracking, because no '*' matches a slash. */
static bool pattern_match(const char *p, const char *s)
{
	const char *star = NULL, *from = NULL;

	while (*s) {
		const char *next = NULL;
		bool match = false;

		if (*p == '*') {
			star = ++p;
			from = s;
			continue;
		}
		if (*p)
			next = element_read(p, (unsigned char)*s, &match);
		if (match) {
			p = next;
			s++;
		} else if (star && *from != '/') {
			p = star;
			s = ++from;
		} else {
			return false;
		}
	}
	while (*p == '*')
		p++;
	return *p == '\0';
}

int image_ref_match(const struct image_ref *ref, const char *pattern, struct err *e)
{
	auto_free char *name = image_ref_familiar_name(ref), *text = image_ref_familiar(ref);
	auto_free char *full_name = image_ref_name(ref), *full_text = image_ref_text(ref);

	if (strlen(pattern) > LIMIT_IMAGE_REF || !pattern_valid(pattern))
		return err_set(e, -EINVAL, "the pattern \"%.200s\" is malformed", pattern);
	if (pattern_match(pattern, text) || pattern_match(pattern, name))
		return 1;
	/* A wildcard must not match the default registry: scripts remove what they list. */
	return str_has_prefix(pattern, "docker.io/") &&
	       (pattern_match(pattern, full_text) || pattern_match(pattern, full_name));
}
