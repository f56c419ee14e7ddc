/*
 * Fuzzes the parsers of times and durations.
 *
 * A time that was parsed must survive a round trip through its text form.
 *
 * Input: Times and durations in requests and images
 * Runs in: `shoald`, as root
 * Covers: base/clock.c:*_parse*,time_read,unit_ns
 */
#include <assert.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	char *text = malloc(size + 1);
	char again[TIME_TEXT_MAX];
	int64_t ns, ns_again;

	if (!text)
		return 0;
	memcpy(text, data, size);
	text[size] = '\0';
	if (time_parse(text, &ns) == 0) {
		time_format(ns, again);
		assert(time_parse(again, &ns_again) == 0 && ns_again == ns);
	}
	(void)time_parse_query(text, 1700000000LL * NS_PER_SEC, &ns);
	(void)duration_parse(text, &ns);
	free(text);
	return 0;
}
