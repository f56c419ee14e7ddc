/*
 * The images that a scoped token may use, and the registry credentials that it may borrow.
 */
#include <string.h>

#include "base/mem.h"
#include "base/strset.h"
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

/* Returns the repository, or the reference itself if it names none. The caller frees it. */
static char *repository_of(const char *image)
{
	char *repository = grant_image_repository(str_or_empty(image));

	return repository ? repository : xstrdup(str_or_empty(image));
}

/* Adds the repositories of the image and of image mounts. Returns whether any was new. */
static bool repositories_add(struct strset *set, const struct container_spec *c)
{
	auto_free char *image = repository_of(c->image);
	bool added = strset_add(set, image, strlen(image));

	LIST_EACH (m, &c->mounts) {
		auto_free char *source = NULL;

		if (strcmp(str_or_empty(m->type), "image") != 0)
			continue;
		source = repository_of(m->source);
		added |= strset_add(set, source, strlen(source));
	}
	return added;
}

bool access_keeps_login(const struct access_token *t, const struct container_spec *from,
			const struct container_spec *to)
{
	auto_strset known = {0};

	if (!access_is_scoped(t))
		return true;
	(void)repositories_add(&known, from);
	return !repositories_add(&known, to);
}
