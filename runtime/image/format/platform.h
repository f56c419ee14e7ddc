/*
 * Image platforms, such as "linux/arm64/v8".
 *
 * Names are parsed and matched as in containerd, whose rules Docker uses.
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
 * Parses "os/arch[/variant]", a bare architecture or a bare OS, in any case, and resolves aliases
 * such as x86_64. NULL gives the host's platform, which is the same on all amd64 hosts. Returns 0
 * or -EINVAL. Free `ret` with table_done().
 */
int image_platform_read(const char *text, struct image_platform *ret, struct err *e);
/* Sets `ret` to the host's platform, with the highest amd64 variant that its CPU supports. */
void image_platform_native(struct image_platform *ret);
/*
 * Rates how well `offered` suits `wants`: 0 if it cannot run there, otherwise 2 or more, and higher
 * is better. A platform runs images for its lower variants, and after those for its 32-bit
 * relative.
 */
int image_platform_score(const struct image_platform *wants, const struct image_platform *offered);
/*
 * Like image_platform_score(), for choosing from an index. If amd64 is wanted without a variant,
 * the variants that this host supports also suit it. The lowest is best, because most hosts can run
 * it.
 */
int image_platform_rank(const struct image_platform *wants, const struct image_platform *offered);
/* Formats "os/arch[/variant]". The caller frees the result. */
char *image_platform_text(const struct image_platform *p);

struct image_config;
/* Returns the platform of an image. The strings belong to `config`. */
struct image_platform image_platform_of(const struct image_config *config);
/* Returns whether the image can run on `wants`. One that states no variant suits all of them. */
bool image_platform_suits(const struct image_platform *wants, const struct image_config *config);
/*
 * Checks that the image `ref` can run on `platform`; NULL accepts any image. Returns 0, -ENOENT if
 * it cannot, or -EINVAL if `platform` is malformed.
 */
int image_platform_check(const char *platform, const struct image_config *config, const char *ref,
			 struct err *e);
/* Checks that the image is for Linux, whatever its architecture. Returns 0 or -EINVAL. */
int image_platform_check_os(const struct image_config *config, struct err *e);
