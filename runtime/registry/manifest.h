/*
 * Which image a name stands for at its registry: manifests and indexes, fetched and checked. Used
 * inside runtime/registry only.
 */
#pragma once

#include "runtime/image/format/config.h"
#include "runtime/image/format/oci_document.h"
#include "runtime/registry/request.h"

struct manifest {
	char top[DIGEST_TEXT_LEN + 1]; /* digest of what the name stands for: an index, or it */
	char digest[DIGEST_TEXT_LEN + 1];
	struct buf text;
	char *index;                  /* the text of `top`, if that is one */
	struct oci_document document; /* of an image: it has a configuration and layers */
};
void manifest_done(struct manifest *m);

/*
 * What the registry has under a tag or digest now: its digest alone, at the least cost. 1 when it
 * is known, 0 when the registry does not say it.
 */
int manifest_digest(struct repository *repo, struct registry_conn *conn, const char *tag,
		    char ret[DIGEST_TEXT_LEN + 1], struct err *e);
/* What is under a tag or digest, be it an index or an image's manifest. */
int manifest_top(struct repository *repo, struct registry_conn *conn, const char *tag,
		 struct manifest *ret, struct err *e);
/* The image for `wants`. Errors as pull_run(). */
int manifest_get(struct repository *repo, struct registry_conn *conn, const char *tag,
		 const struct image_platform *platform, struct manifest *ret, struct err *e);
/* A small blob, such as a configuration, checked. */
int manifest_blob(struct repository *repo, struct registry_conn *conn,
		  const struct oci_descriptor *d, struct buf *ret, struct err *e);
/* The tags of the repository, all pages of them. */
int manifest_tags(struct repository *repo, struct registry_conn *conn, struct strs *ret,
		  struct err *e);
