/*
 * Image platforms, such as "linux/arm64/v8".
 */
#pragma once

#include "base/err.h"
#include "base/table/table.h"

struct image_platform {
	char *os;
	char *architecture;
	char *variant; /* or NULL */
};
extern const struct table image_platform_table;

/*
 * Parses "os/arch[/variant]" or a bare architecture. NULL and "linux" give the host's platform.
 * Returns 0 or -EINVAL. Free `ret` with table_done().
 */
int image_platform_read(const char *text, struct image_platform *ret, struct err *e);
/*
 * Rates how well `offered` suits `wants`: 0 if it cannot run there, and higher is better. A higher
 * variant can run images for lower ones.
 */
int image_platform_score(const struct image_platform *wants, const struct image_platform *offered);
struct image_config;
/*
 * Checks that the image `ref` can run on `platform`; NULL accepts any image. Returns 0, -ENOENT if
 * it cannot, or -EINVAL if `platform` is malformed.
 */
int image_platform_check(const char *platform, const struct image_config *config, const char *ref,
			 struct err *e);
/* Formats "os/arch[/variant]". The caller frees the result. */
char *image_platform_text(const struct image_platform *p);
