/*
 * Parsers for booleans, sizes and port ranges. See parse.h.
 */
#include "base/parse.h"

#include <ctype.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"

int bool_parse(const char *text, bool *ret)
{
	static const char *const yes[] = {"1", "t", "T", "true", "True", "TRUE"};
	static const char *const no[] = {"0", "f", "F", "false", "False", "FALSE"};

	for (size_t i = 0; i < ARRAY_LEN(yes); i++)
		if (strcmp(text, yes[i]) == 0 || strcmp(text, no[i]) == 0) {
			*ret = strcmp(text, yes[i]) == 0;
			return 0;
		}
	return -EINVAL;
}

int decimal_parse(const char *text, const char **ret_end, double *ret)
{
	char *end;
	double v;

	if (strspn(text, "0123456789.") == 0 || strncasecmp(text, "0x", 2) == 0)
		return -EINVAL;
	v = strtod(text, &end);
	if (end == text)
		return -EINVAL;
	*ret_end = end;
	*ret = v;
	return 0;
}

/* Returns the power of two that the unit `text` stands for, or -EINVAL. */
static int size_unit_shift(const char *text, enum size_syntax syntax)
{
	const char *units = syntax == SIZE_DECIMAL ? "kmgtp" : "kmgt";
	const char *unit;

	if (syntax == SIZE_DECIMAL && *text == ' ')
		text++;
	unit = *text ? strchr(units, tolower((unsigned char)*text)) : NULL;
	if (unit)
		text++;
	if (unit && syntax == SIZE_DECIMAL && tolower((unsigned char)*text) == 'i')
		text++;
	if (*text && strcasecmp(text, "b") != 0)
		return -EINVAL;
	return unit ? 10 * (int)(unit - units + 1) : 0;
}

static int size_parse_integer(const char *text, int64_t *ret)
{
	char *end;
	long long n;
	int shift;

	errno = 0;
	n = strtoll(text, &end, 10);
	if (errno || end == text || n < 0)
		return -EINVAL;
	shift = size_unit_shift(end, SIZE_INTEGER);
	if (shift < 0 || n > INT64_MAX >> shift)
		return -EINVAL;
	*ret = (int64_t)n << shift;
	return 0;
}

static int size_parse_decimal(const char *text, int64_t *ret)
{
	const char *end;
	double v;
	int shift;

	if (decimal_parse(text, &end, &v) < 0)
		return -EINVAL;
	shift = size_unit_shift(end, SIZE_DECIMAL);
	if (shift < 0)
		return -EINVAL;
	v *= (double)(1LL << shift);
	if (v >= 9.2e18) /* just below INT64_MAX */
		return -EINVAL;
	*ret = (int64_t)v;
	return 0;
}

int size_parse(const char *text, enum size_syntax syntax, int64_t *ret)
{
	return syntax == SIZE_DECIMAL ? size_parse_decimal(text, ret)
				      : size_parse_integer(text, ret);
}

/* Returns the port number at `*at` and advances past it, or returns -EINVAL. */
static int port_take(const char **at)
{
	char *end;
	unsigned long port = strtoul(*at, &end, 10);

	if (!isdigit((unsigned char)**at) || port > UINT16_MAX)
		return -EINVAL;
	*at = end;
	return (int)port;
}

int port_range_parse(const char *text, const char **ret_end, uint16_t *ret_first,
		     uint16_t *ret_last)
{
	int first = port_take(&text), last = first;

	if (*text == '-') {
		text++;
		last = port_take(&text);
	}
	if (first < 0 || last < first || (*text && !ret_end))
		return -EINVAL;
	if (ret_end)
		*ret_end = text;
	*ret_first = (uint16_t)first;
	*ret_last = (uint16_t)last;
	return 0;
}
