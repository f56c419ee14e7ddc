/*
 * Parts of a pull for the builder, which needs documents and layers but publishes no image.
 */
#include <string.h>

#include "base/limits/image.h"
#include "runtime/image/export/outgoing.h"
#include "runtime/registry/pull/pull_impl.h"

static int resolve_run(struct pull *p, char digest[DIGEST_TEXT_LEN + 1], struct image_offer *ret,
		       struct err *e)
{
	char current[DIGEST_TEXT_LEN + 1];
	struct manifest m;
	/* Registries do not count a HEAD request against their rate limit. */
	int rc = *digest ? manifest_digest(&p->repo, p->conn, pull_tag(p), current, e) : 0;

	if (rc < 0 || (rc > 0 && strcmp(current, digest) == 0))
		return rc;
	rc = manifest_get(&p->repo, p->conn, pull_tag(p), &p->platform, &m, e);
	if (rc < 0)
		return rc;
	memcpy(digest, m.top, sizeof m.top);
	rc = pull_manifest_offer(p, &m, ret, e);
	manifest_done(&m);
	return rc;
}

int pull_resolve(struct pull *p, char digest[DIGEST_TEXT_LEN + 1], struct image_offer *ret,
		 struct err *e)
{
	int rc;

	p->conn = repository_conn(&p->repo, &p->cancel);
	rc = resolve_run(p, digest, ret, e);
	registry_conn_free(TAKE_PTR(p->conn));
	return rc < 0 ? pull_error(p, rc, e) : rc;
}

int pull_document(struct pull *p, struct oci_document *ret, char **ret_config, struct err *e)
{
	struct registry_conn *conn = repository_conn(&p->repo, &p->cancel);
	auto_buf config = BUF_INIT(LIMIT_IMAGE_CONFIG);
	struct manifest m;
	int rc = manifest_top(&p->repo, conn, pull_tag(p), &m, e);

	if (rc == 0 && m.document.config)
		rc = manifest_blob(&p->repo, conn, m.document.config, &config, e);
	if (rc == 0) {
		*ret_config = m.document.config ? buf_take(&config) : NULL;
		*ret = m.document;
		m.document = (struct oci_document){0};
	}
	manifest_done(&m);
	registry_conn_free(conn);
	return rc < 0 ? pull_error(p, rc, e) : 0;
}

int pull_layers(struct pull *p, const struct pull_chain *chain, struct err *e)
{
	auto_free char *name = image_ref_name(&p->ref);
	struct ingest *in;
	int64_t top, layer;
	int rc = ingest_open(p->store, &in, e);

	if (rc < 0)
		return rc;
	pull_layers_set(p, chain->blobs, chain->diff_ids);
	rc = pull_layers_begin(p, in, NULL, e);
	if (rc == 0)
		rc = pull_layers_unpack(p, in, &top, e);
	for (size_t i = 0; rc == 0 && i < p->n; i++)
		if (p->layers[i].fetch && ingest_has(in, p->layers[i].chain, &layer, NULL) > 0)
			outgoing_source_note(p->store, layer, name);
	if (rc == 0)
		rc = chain->keep(chain->arg, p->n ? p->layers[p->n - 1].chain : "", e);
	ingest_close(in);
	pull_layers_end(p);
	if (rc == -ENOSPC)
		return err_wrap(e, "no space left for the image");
	return rc < 0 ? request_advise(rc, e) : 0;
}
