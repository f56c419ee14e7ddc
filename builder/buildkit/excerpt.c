/*
 * Excerpts of a Dockerfile. See excerpt.h.
 *
 * An error's details travel in an HTTP/2 header, which cannot hold a large Dockerfile.
 */
#include "builder/buildkit/excerpt.h"

#include <string.h>

#include "base/limits/build/buildkit.h"
#include "base/text/base64.h"

#define CONTEXT_LINES 4 /* the most that clients print before or after a range */

char *excerpt_of(const char *text, struct build_lines lines)
{
	auto_buf out = BUF_INIT(LIMIT_BUILDKIT_EXCERPT);
	uint64_t last = (uint64_t)MAX_OF(lines.first, lines.last) + CONTEXT_LINES;

	if (!text || lines.first == 0)
		return NULL;
	for (uint64_t line = 1; line <= last && *text && !out.failed; line++) {
		size_t n = strcspn(text, "\n");

		if (line + CONTEXT_LINES >= lines.first)
			(void)buf_add(&out, text, n);
		text += n;
		if (*text)
			(void)buf_addc(&out, *text++);
	}
	return out.failed ? NULL : buf_take(&out);
}

void excerpt_attach(const char *filename, const char *text, struct build_lines lines,
		    struct bk_error *error)
{
	auto_free char *excerpt = excerpt_of(text, lines), *encoded = NULL;
	auto_buf json = BUF_INIT(2 * LIMIT_BUILDKIT_EXCERPT);
	struct bk_any *detail;

	if (!excerpt || !filename)
		return;
	encoded = base64_encode(excerpt, strlen(excerpt));
	(void)buf_adds(&json, "{\"info\":{\"filename\":");
	(void)json_quote(&json, filename, strlen(filename));
	if (buf_addf(&json,
		     ",\"data\":\"%s\",\"language\":\"Dockerfile\"},"
		     "\"ranges\":[{\"start\":{\"line\":%u},\"end\":{\"line\":%u}}]}",
		     encoded, lines.first, MAX_OF(lines.first, lines.last)) < 0)
		return;
	detail = LIST_ADD(&error->details);
	detail->type_url = xstrdup(BK_SOURCE_DETAIL);
	detail->value.n = json.len;
	detail->value.p = (uint8_t *)buf_take(&json);
}
