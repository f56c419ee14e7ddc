/*
 * The images that a scoped token may use, and the registry credentials that it may borrow.
 */
#include <string.h>

#include "base/mem.h"
#include "manager/access/access.h"
#include "model/swarm/grant.h"

int access_image_check(const struct access_token *t, const char *image, struct err *e)
{
	auto_free char *repository = NULL;

	if (!access_is_scoped(t) || !grants_have(&t->spec, GRANT_IMAGE) ||
	    grants_cover(&t->spec, GRANT_IMAGE, image))
		return 0;
	repository = grant_image_repository(str_or_empty(image));
	if (!repository)
		return err_set(e, -EACCES,
			       "\"%.100s\" does not name a repository, which a token with image= "
			       "grants must do",
			       str_or_empty(image));
	return err_set(e, -EACCES, "this image needs the grant image=%.200s", repository);
}

static bool same_repository(const char *a, const char *b)
{
	auto_free char *x = grant_image_repository(str_or_empty(a));
	auto_free char *y = grant_image_repository(str_or_empty(b));

	return x && y ? strcmp(x, y) == 0 : strcmp(str_or_empty(a), str_or_empty(b)) == 0;
}

static bool mount_is_image(const struct mount *m)
{
	return strcmp(str_or_empty(m->type), "image") == 0;
}

static bool spec_names_repository(const struct container_spec *c, const char *image)
{
	LIST_EACH (m, &c->mounts)
		if (mount_is_image(m) && same_repository(m->source, image))
			return true;
	return same_repository(c->image, image);
}

bool access_keeps_login(const struct access_token *t, const struct container_spec *from,
			const struct container_spec *to)
{
	if (!access_is_scoped(t))
		return true;
	LIST_EACH (m, &to->mounts)
		if (mount_is_image(m) && !spec_names_repository(from, m->source))
			return false;
	return same_repository(from->image, to->image);
}
