/*
 * Adding the result of a build to the store.
 *
 * A build has one image for each platform, and a style that says how its manifests and layers are
 * to be encoded. Only one image is visible, and gets the names. If there are others, or if the
 * style is not the default, each name also keeps the whole result, so that a later push can send
 * it. That ends when the name is removed, built again or moved to another image.
 */
#pragma once

#include "runtime/image/layer/pack.h"
#include "runtime/image/store/store.h"

/* Zeroed, it is the style of `docker push`. */
struct image_style {
	bool oci;     /* use OCI's media types even if Docker's would do */
	bool indexed; /* list the image in an index; the same for all images of a result */
	enum layer_compression compression; /* for layers that did not arrive compressed */
	int64_t *level;                     /* NULL for the default */
	bool force_compression;             /* also convert layers that arrived in another form */
	/* Annotations of the manifest, of its entry in the index, and of the index. */
	struct strmap manifest, descriptor, index;
};
extern const struct table image_style_table;

struct built_image {
	char *config; /* as JSON */
	struct image_style style;
};
struct built_images {
	LIST_OF(struct built_image) list;
};
extern const struct table built_images_table;

/* Returns the position of the visible image: the best one for this host, or else the first. */
size_t built_images_visible(const struct built_images *images);

/*
 * Stores the images, whose layers the store must have, and returns the visible one's ID. `names`
 * are full references with tags. Nothing is synced if the store already has the same result.
 */
int image_add_built(struct image_store *store, const struct built_images *images,
		    const struct strs *names, char ret[DIGEST_TEXT_LEN + 1], struct err *e);

/* ---- For the store's own modules, which hold its lock ---- */

/* Appends the result that the full name `name` keeps, if it keeps one. */
int store_built_read(struct image_store *store, const char *name, struct built_images *ret,
		     struct err *e);
/* Like store_name_put(), but `name` also gets the result that the user's reference `from` keeps. */
int store_built_tag(struct image_store *store, const char *from, const char *name, const char *id,
		    struct err *e);
