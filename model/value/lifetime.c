/*
 * Parsing lifetimes. See lifetime.h.
 */
#include "model/value/lifetime.h"

#include <errno.h>
#include <string.h>

#include "base/clock.h"
#include "base/parse.h"

#define NS_PER_DAY (86400 * NS_PER_SEC)

int lifetime_parse(const char *text, int64_t *ret_ns)
{
	const char *unit = "";
	double days = 0;
	int64_t ns = 0;

	if (decimal_parse(text, &unit, &days) < 0 || strcmp(unit, "d") != 0)
		(void)duration_parse(text, &ns);
	else if (days <= (double)NS_SPAN_MAX / NS_PER_DAY)
		ns = (int64_t)(days * NS_PER_DAY);
	if ((ns <= 0 || ns > NS_SPAN_MAX) && strcmp(text, "never") != 0)
		return -EINVAL;
	*ret_ns = ns;
	return 0;
}
