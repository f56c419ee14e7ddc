/*
 * JSON in image configurations, manifests and indexes.
 *
 * The tools that write these documents test them against Go's decoder, which accepts some texts
 * that jansson refuses. This parser accepts them too:
 *
 *  - Invalid UTF-8 and unpaired surrogates become U+FFFD, as in Go.
 *  - "\u0000" also becomes U+FFFD, because C strings cannot hold it.
 *  - A number of any size is valid in a member that is not read.
 *
 * Only the parsed values are affected. The text, which the document's digest covers, is unchanged.
 */
#pragma once

#include "base/table/table.h"

/* Returns the parsed text, which the caller releases, or NULL after setting `e` to -EINVAL. */
json_t *image_json_parse(const char *text, size_t n, struct err *e);
/* Like json_read(), with the parser above. */
int image_json_read(const struct table *t, const char *text, size_t n, void *ret, struct err *e);
