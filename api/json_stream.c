/*
 * Content negotiation for streams of JSON texts. See json_stream.h.
 */
#include "api/json_stream.h"

#include <string.h>

#include "base/mem.h"

/* Returns the weight that an Accept header gives to `type` by name (RFC 9110, 12.5.1), or 0. */
static double accept_weight(const char *accept, const char *type)
{
	auto_free char *copy = xstrdup(str_or_empty(accept));
	char *rest = copy, *range;

	while ((range = strsep(&rest, ","))) {
		const char *q = strcasestr(range, "q=");

		range += strspn(range, " \t");
		range[strcspn(range, "; \t")] = '\0';
		if (strcasecmp(range, type) == 0)
			return q ? strtod(q + 2, NULL) : 1;
	}
	return 0;
}

const char *json_stream_type(const struct api_req *r, const char *fallback)
{
	static const char *const offers[] = {JSON_STREAM_LINES, JSON_STREAM_NDJSON,
					     JSON_STREAM_SEQUENCE};
	const char *best = fallback;
	double best_weight = 0;

	for (size_t i = 0; i < ARRAY_LEN(offers); i++) {
		double weight = accept_weight(http_req_header(r->http, "Accept"), offers[i]);

		if (weight > best_weight) {
			best = offers[i];
			best_weight = weight;
		}
	}
	return best;
}
