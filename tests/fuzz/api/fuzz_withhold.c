/*
 * Fuzzes the filter that withholds values from readers.
 *
 * Its output must be the same however the input is split, and valid JSON must stay valid.
 *
 * Input: Responses for the role `read`, and log attributes, which may come from another node
 * Runs in: `shoald`, as root
 * Covers: api/withhold.c
 */
#include <assert.h>
#include <string.h>

#include "api/withhold.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void feed_in_steps(const char *p, size_t n, size_t step, struct buf *ret)
{
	auto_free struct withholder *w = withholder_new();

	for (size_t at = 0; at < n; at += step)
		withholder_feed(w, p + at, MIN_OF(step, n - at), ret);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	auto_buf whole = BUF_INIT(SIZE_MAX / 2), split = BUF_INIT(SIZE_MAX / 2);
	auto_free char *text = xstrndup((const char *)data, size);
	json_auto_t *before = json_loads(text, 0, NULL), *after = NULL;

	feed_in_steps(text, strlen(text), SIZE_MAX / 2, &whole);
	feed_in_steps(text, strlen(text), 1, &split);
	assert(strcmp(buf_text(&whole), buf_text(&split)) == 0);
	after = json_loads(buf_text(&whole), 0, NULL);
	assert(!before || after);
	free(withhold_log_attributes(text));
	return 0;
}
