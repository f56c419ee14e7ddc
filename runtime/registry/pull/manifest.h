/*
 * Fetching and verifying manifests and indexes.
 *
 * These functions resolve a name to an image. Every `tag` parameter also accepts a digest. This
 * header is private to runtime/registry.
 */
#pragma once

#include "runtime/image/format/config.h"
#include "runtime/image/format/oci_document.h"
#include "runtime/registry/request.h"

struct manifest {
	char top[DIGEST_TEXT_LEN + 1]; /* digest of the index, if any; otherwise `digest` */
	char digest[DIGEST_TEXT_LEN + 1];
	struct buf text;
	char *index;                  /* the text of the index, or NULL */
	struct oci_document document; /* the parsed `text` */
};
void manifest_done(struct manifest *m);

/*
 * Resolves `tag` to a digest with a HEAD request, or with GET if the registry refuses that. Returns
 * 1 on success, 0 if the registry does not report a digest, or -errno.
 */
int manifest_digest(struct repository *repo, struct registry_conn *conn, const char *tag,
		    char ret[DIGEST_TEXT_LEN + 1], struct err *e);
/* Fetches the index or manifest that `tag` names, without selecting a platform. */
int manifest_top(struct repository *repo, struct registry_conn *conn, const char *tag,
		 struct manifest *ret, struct err *e);
/*
 * Sends one HEAD request. Returns 1 with the digest, 0 if the response has none, or -errno, which
 * `a` then describes. `a` needs no cleanup.
 */
int manifest_head(struct repository *repo, struct registry_conn *conn, const char *tag,
		  struct response *a, char ret[DIGEST_TEXT_LEN + 1], struct err *e);
/* Fetches the image manifest for `platform`, following indexes. Errors as for pull_run(). */
int manifest_get(struct repository *repo, struct registry_conn *conn, const char *tag,
		 const struct image_platform *platform, struct manifest *ret, struct err *e);
/* Fetches a small blob, such as a configuration, into memory and verifies its digest. */
int manifest_blob(struct repository *repo, struct registry_conn *conn,
		  const struct oci_descriptor *d, struct buf *ret, struct err *e);
/* Asks the registry for the size of a blob. `*ret` is -1 if the response has no length. */
int manifest_blob_size(struct repository *repo, struct registry_conn *conn, const char *digest,
		       int64_t *ret, struct err *e);
