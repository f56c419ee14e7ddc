/*
 * Inspecting an image in a registry without pulling it.
 *
 * The agent uses this for GET /distribution/{name}/json. The call blocks.
 */
#pragma once

#include "runtime/image/format/oci_document.h"
#include "runtime/registry/registry.h"

struct registry_image {
	struct oci_descriptor descriptor; /* of the index or manifest */
	LIST_OF(struct image_platform) platforms;
	char *id; /* the image ID for this host's platform, or NULL if unknown */
};
extern const struct table registry_image_table;

/*
 * Looks up `ref`; free `ret` with table_done(). If `ref` names an index, `id` costs another request
 * and is filled in only with `with_id`. Errors as for pull_run().
 */
int registry_inspect(struct registry *r, const char *ref, const struct registry_login *creds,
		     bool with_id, struct cancel *cancel, struct registry_image *ret,
		     struct err *e);

struct registry_head {
	char digest[DIGEST_TEXT_LEN + 1];
	int64_t wait_s; /* after an error: the registry's Retry-After, if this is positive */
};

/*
 * Gets the digest of a tag with one HEAD request, which Docker Hub does not count as a pull. It
 * neither retries nor falls back to GET. Errors as for pull_run().
 */
int registry_head(struct registry *r, const char *tag, const struct registry_login *creds,
		  struct cancel *cancel, struct registry_head *ret, struct err *e);

/*
 * Fetches the manifest that a pull of `ref` would choose for this host. A registry's cleanup can
 * delete that and leave the index. Errors as for pull_run().
 */
int registry_probe(struct registry *r, const char *ref, const struct registry_login *creds,
		   struct cancel *cancel, struct err *e);
