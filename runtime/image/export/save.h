/*
 * Images as one archive that is docker-archive and OCI layout at once, as docker writes it since
 * version 25: given out piece by piece, so that nothing waits for who reads it. Layers come out as
 * they went in, uncompressed, and stay in the store as long as they are wanted here. Made for pool
 * threads, one at a time for each archive; called by the agent.
 */
#pragma once

#include "base/buf.h"
#include "runtime/image/store/store.h"

struct image_saving;

/*
 * Looks for the images: a name with a tag stands for itself, one without for all tags of its
 * repository, an id for an image without a name. `platform` ("linux/arm64", or NULL) must be
 * theirs. -ENOENT, -EINVAL, -EMSGSIZE beyond LIMIT_ARCHIVE_IMAGES.
 */
int image_saving_open(struct image_store *store, const struct strs *names, const char *platform,
		      struct image_saving **ret, struct err *e);
/*
 * The next piece, valid until the next call: 1, 0 when there is none any more, -EUCLEAN when files
 * of the store are damaged. About LIMIT_HTTP_PIECE bytes.
 */
int image_saving_next(struct image_saving *s, const struct buf **ret, struct err *e);
/* The ids of the images in it. */
const struct strs *image_saving_ids(const struct image_saving *s);
void image_saving_close(struct image_saving *s);
