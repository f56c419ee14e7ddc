/*
 * Parsing durations and lifetimes. See lifetime.h.
 */
#include "model/value/lifetime.h"

#include <errno.h>
#include <string.h>

#include "base/clock.h"
#include "base/parse.h"

#define NS_PER_DAY (86400 * NS_PER_SEC)

int duration_parse_with_days(const char *text, int64_t *ret_ns)
{
	const char *unit = "";
	int64_t rest = 0;
	double days = 0;

	if (decimal_parse(text, &unit, &days) < 0 || *unit != 'd')
		return duration_parse(text, ret_ns);
	if (days < 0 || (unit[1] && (strchr("+-", unit[1]) || duration_parse(unit + 1, &rest) < 0)))
		return -EINVAL;
	if (days > (double)NS_SPAN_MAX / NS_PER_DAY || rest > NS_SPAN_MAX)
		return -ERANGE;
	*ret_ns = (int64_t)(days * NS_PER_DAY) + rest;
	return 0;
}

int lifetime_parse(const char *text, int64_t *ret_ns)
{
	int64_t ns = 0;

	(void)duration_parse_with_days(text, &ns);
	if ((ns <= 0 || ns > NS_SPAN_MAX) && strcmp(text, "never") != 0)
		return -EINVAL;
	*ret_ns = ns;
	return 0;
}
