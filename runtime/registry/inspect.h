/*
 * What a registry has under a name, without pulling it: GET /distribution/{name}/json. Blocks.
 * Called by the agent.
 */
#pragma once

#include "runtime/image/format/oci_document.h"
#include "runtime/registry/registry.h"

struct registry_image {
	struct oci_descriptor descriptor; /* of the index or manifest */
	LIST_OF(struct image_platform) platforms;
	char *id; /* of the image for this host's platform; NULL if it is unknown */
};
extern const struct table registry_image_table;

/* `with_id`: spend another request on `id` if the name is an index. Errors as pull_run(). */
int registry_inspect(struct registry *r, const char *ref, const struct registry_login *creds,
		     bool with_id, struct cancel *cancel, struct registry_image *ret,
		     struct err *e);
