/*
 * Printing the Dockerfile lines at which a build failed.
 */
#include <inttypes.h>
#include <string.h>

#include "base/text/base64.h"
#include "base/text/lines.h"
#include "cli/build/display.h"
#include "cli/text.h"

#define LINES_AROUND 2
#define RULE "--------------------\n"

static int64_t line_of(const json_t *range, const char *end)
{
	return json_integer_value(json_object_get(json_object_get(range, end), "line"));
}

static void lines_print(FILE *out, const char *text, int64_t first, int64_t last)
{
	struct text_lines l = TEXT_LINES(str_or_empty(text), strlen(str_or_empty(text)));

	l.keeps_cr = true;
	for (int64_t number = 1; text && number - LINES_AROUND <= last; number++) {
		const bool is_line = text_line_next(&l);
		auto_free char *line = xstrndup(is_line ? l.line : "", is_line ? l.n : 0),
			       *plain = NULL;

		if (!is_line || l.rest[-1] != '\n') /* the empty rest of the text is shown too */
			text = NULL;
		if (number + LINES_AROUND < first)
			continue;
		plain = text_plain_lines(line);
		(void)fprintf(out, "%4" PRId64 " | %s %s\n", number,
			      number >= first && number <= last ? ">>>" : "   ", plain);
	}
}

static void source_print(FILE *out, const json_t *source)
{
	const json_t *info = json_object_get(source, "info"), *range;
	const json_t *ranges = json_object_get(source, "ranges");
	const char *data = json_string_value(json_object_get(info, "data"));
	const char *filename = json_string_value(json_object_get(info, "filename"));
	auto_free char *name = text_plain(str_or_empty(filename), "");
	size_t i, n;
	auto_free char *text = data ? base64_decode(data, &n) : NULL;
	int64_t first = INT64_MAX, last = 0;

	json_array_foreach (ranges, i, range) {
		first = MIN_OF(first, line_of(range, "start"));
		last = MAX_OF(last, MAX_OF(line_of(range, "start"), line_of(range, "end")));
	}
	if (!text || first < 1 || first > last)
		return;
	(void)fprintf(out, "%s:%" PRId64 "\n" RULE, name, first);
	lines_print(out, text, first, last);
	(void)fputs(RULE, out);
}

void display_source(FILE *out, const char *details)
{
	size_t n = 0;
	auto_free char *encoded = details ? base64_decode(details, &n) : NULL;
	struct bk_error error = {0};

	if (!encoded || tlv_read(&bk_error_table, encoded, n, &error, NULL) < 0)
		return;
	LIST_EACH (any, &error.details) {
		json_t *source;

		if (!any->value.n || strcmp(str_or_empty(any->type_url), BK_SOURCE_DETAIL) != 0)
			continue;
		source = json_loadb((const char *)any->value.p, any->value.n, 0, NULL);
		source_print(out, source);
		json_decref(source);
	}
	table_done(&bk_error_table, &error);
}
