/*
 * The names of the Dockerfile frontend. See frontend.h.
 */
#include "model/buildkit/frontend.h"

#include <string.h>

#include "base/mem.h"

static bool ends_with_path(const char *name, size_t n, const char *path)
{
	size_t len = strlen(path);

	return n >= len && memcmp(name + n - len, path, len) == 0 &&
	       (n == len || name[n - len - 1] == '/');
}

int bk_frontend_check(const char *image, struct err *e)
{
	size_t n = strcspn(image, "@ \t");
	const char *slash = memrchr(image, '/', n);
	const char *tag = slash ? memchr(slash, ':', (size_t)(image + n - slash)) : NULL;

	if (tag)
		n = (size_t)(tag - image);
	/* Any registry may precede the path, because people use mirrors. */
	if (ends_with_path(image, n, "docker/dockerfile") ||
	    ends_with_path(image, n, "docker/dockerfile-upstream"))
		return 0;
	return err_set(e, -ENOSYS,
		       "Shoal does not support the frontend %.200s; it builds only Dockerfiles "
		       "(docker/dockerfile)",
		       image);
}
