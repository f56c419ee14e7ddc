/*
 * Fetching and verifying manifests and indexes. See manifest.h.
 */
#include "runtime/registry/pull/manifest.h"

#include <string.h>

#include "base/limits/image.h"
#include "base/limits/pull.h"
#include "runtime/image/format/digest.h"
#include "runtime/image/format/image_json.h"

#define ACCEPT                                                   \
	"application/vnd.oci.image.index.v1+json, "              \
	"application/vnd.oci.image.manifest.v1+json, "           \
	"application/vnd.docker.distribution.manifest.v2+json, " \
	"application/vnd.docker.distribution.manifest.list.v2+json"

void manifest_done(struct manifest *m)
{
	buf_done(&m->text);
	free(m->index);
	table_done(&oci_document_table, &m->document);
	*m = (struct manifest){0};
}

static int document_check(const struct response *a, const struct oci_document *d, const char *tag,
			  struct err *e)
{
	if (d->schema_version == 1)
		return err_set(e, -EINVAL,
			       "%s uses the obsolete manifest schema 1: push the image again with "
			       "a current client",
			       tag);
	if (d->schema_version != 2)
		return err_set(e, -EINVAL, "%s: expected a manifest, but the registry sent %.100s",
			       tag, str_or_empty(a->type));
	/* Other artifacts, such as a build cache, may have more layers than an image. */
	if (d->manifests.n > LIMIT_ARCHIVE_IMAGES ||
	    (d->layers.n > LIMIT_IMAGE_LAYERS && !oci_foreign_type(d)))
		return err_set(e, -EMSGSIZE, "%s has more than %d images or %d layers", tag,
			       LIMIT_ARCHIVE_IMAGES, LIMIT_IMAGE_LAYERS);
	return 0;
}

static int manifest_not_found(const struct repository *repo, const char *tag, struct err *e)
{
	const struct image_ref ref = {.domain = repo->domain, .path = repo->path};
	auto_free char *name = image_ref_familiar_name(&ref);

	(void)err_wrap(e, "manifest for %s%c%s not found", name, digest_valid(tag) ? '@' : ':',
		       tag);
	return -ENOENT;
}

/* Fetches one manifest or index. `ret->digest` is computed from the bytes received. */
static int document_get(struct repository *repo, struct registry_conn *conn, const char *tag,
			struct manifest *ret, struct err *e)
{
	auto_free char *what = xasprintf("manifests/%s", tag);
	const struct exchange x = {.accept = ACCEPT};
	struct response a;
	int rc = repository_request(repo, conn, what, &x, &a, e);

	if (rc == -ENOENT)
		return manifest_not_found(repo, tag, e);
	if (rc < 0)
		return rc;
	digest_of(buf_text(&a.text), a.text.len, ret->digest);
	if (digest_valid(tag) && strcmp(tag, ret->digest) != 0)
		rc = err_set(e, -EBADMSG, "digest mismatch: the registry sent %s for manifest %s",
			     ret->digest, tag);
	if (rc == 0 && image_json_read(&oci_document_table, buf_text(&a.text), a.text.len,
				       &ret->document, NULL) < 0)
		rc = err_set(e, -EINVAL, "%s: expected a manifest, but the registry sent %.100s",
			     tag, str_or_empty(a.type));
	if (rc == 0)
		rc = document_check(&a, &ret->document, tag, e);
	if (rc == 0 && !str_is_set(ret->document.media_type))
		str_set(&ret->document.media_type, oci_document_type(&ret->document, a.type));
	ret->text = a.text;
	a.text = (struct buf){0};
	response_done(&a);
	return rc;
}

static int image_check(const struct oci_document *d, const char *tag, struct err *e)
{
	const char *foreign = oci_foreign_type(d);

	if (foreign)
		return err_set(e, -EINVAL, "%s is not an image: its media type is %.200s", tag,
			       foreign);
	if (!d->config)
		return err_set(e, -EINVAL, "the manifest of %s has no configuration", tag);
	return 0;
}

int manifest_top(struct repository *repo, struct registry_conn *conn, const char *tag,
		 struct manifest *ret, struct err *e)
{
	int rc;

	*ret = (struct manifest){0};
	rc = document_get(repo, conn, tag, ret, e);
	memcpy(ret->top, ret->digest, sizeof ret->top);
	if (rc < 0)
		manifest_done(ret);
	return rc;
}

int manifest_head(struct repository *repo, struct registry_conn *conn, const char *tag,
		  struct response *a, char ret[DIGEST_TEXT_LEN + 1], struct err *e)
{
	auto_free char *what = xasprintf("manifests/%s", tag);
	const struct exchange x = {.method = "HEAD", .accept = ACCEPT, .once = true};
	int rc = repository_request(repo, conn, what, &x, a, e);

	if (rc < 0)
		return rc;
	rc = a->digest && digest_valid(a->digest);
	if (rc)
		memcpy(ret, a->digest, DIGEST_TEXT_LEN + 1);
	response_done(a);
	return rc;
}

int manifest_digest(struct repository *repo, struct registry_conn *conn, const char *tag,
		    char ret[DIGEST_TEXT_LEN + 1], struct err *e)
{
	struct err why = ERR_INIT;
	struct response a = {0};
	struct manifest m;
	int rc = manifest_head(repo, conn, tag, &a, ret, &why);

	if (rc >= 0)
		return rc;
	if (a.status == 0 && !policy_is_transient(&a.failure))
		return err_set(e, rc, "%s", why.msg);
	/* The GET is the retry. If the policy allows none, it still fetches the reason. */
	(void)repository_retry(repo, conn, &(struct retry){0}, &a.failure, &why);
	/* The reason for a refusal is in the body, and some registries do not implement HEAD. */
	rc = manifest_top(repo, conn, tag, &m, e);
	if (rc < 0)
		return rc;
	memcpy(ret, m.digest, DIGEST_TEXT_LEN + 1);
	manifest_done(&m);
	return 1;
}

/* ---- Choosing from an index ---- */

struct search {
	struct repository *repo;
	struct registry_conn *conn;
	const char *tag;
	const struct image_platform *platform;
	unsigned documents; /* fetched so far */
	struct buf offered; /* the platforms that did not match */
};

static bool is_index(const struct oci_document *d)
{
	return d->manifests.n > 0 || (!d->config && d->layers.n == 0 && !oci_foreign_type(d));
}

static int index_search(struct search *s, const struct oci_document *index, struct manifest *ret,
			struct err *e);

/* Returns 1 if the entry leads to a manifest for the platform, 0 if not, or -errno. */
static int entry_search(struct search *s, const struct oci_descriptor *d, struct manifest *ret,
			struct err *e)
{
	struct manifest m = {0};
	int rc;

	if (!digest_valid(str_or_empty(d->digest)))
		return err_set(e, -EINVAL, "the index of %s has an entry without a sha256 digest",
			       s->tag);
	if (++s->documents > LIMIT_INDEX_DOCUMENTS)
		return err_set(e, -EMSGSIZE,
			       "the index of %s has more than %d nested documents: pull the image "
			       "by its own digest",
			       s->tag, LIMIT_INDEX_DOCUMENTS);
	rc = document_get(s->repo, s->conn, d->digest, &m, e);
	if (rc == 0 && !is_index(&m.document)) {
		*ret = m;
		return 1;
	}
	if (rc == 0)
		rc = index_search(s, &m.document, ret, e);
	manifest_done(&m);
	return rc;
}

/* Tries the matching entries, best first. Returns as entry_search() does. */
static int index_search(struct search *s, const struct oci_document *index, struct manifest *ret,
			struct err *e)
{
	auto_free bool *tried = xcalloc(index->manifests.n + 1, sizeof *tried);
	const struct oci_descriptor *best;

	while ((best = oci_best(index, s->platform, tried))) {
		int rc = entry_search(s, best, ret, e);

		if (rc != 0)
			return rc;
		tried[best - index->manifests.v] = true;
	}
	LIST_EACH (d, &index->manifests) {
		auto_free char *text = d->platform ? image_platform_text(d->platform) : NULL;

		if (text && oci_is_image(d) && !tried[d - index->manifests.v])
			(void)buf_addf(&s->offered, " %s", text);
	}
	return 0;
}

static int none_fits(const struct search *s, struct err *e)
{
	struct image_platform shown = *s->platform, native;
	auto_free char *text = NULL;

	image_platform_native(&native);
	if (table_equal(&image_platform_table, &native, &shown) &&
	    strcmp(shown.architecture, "amd64") == 0)
		shown.variant = NULL; /* Docker's message omits the level of the host's CPU */
	table_done(&image_platform_table, &native);
	text = image_platform_text(&shown);
	return err_set(e, -ENOENT,
		       "no matching manifest for %s in the manifest list entries, only for:%s",
		       text, s->offered.len ? buf_text(&s->offered) : " nothing");
}

/* Replaces the index in `m` by its manifest for the platform. */
static int index_follow(struct search *s, struct manifest *m, struct err *e)
{
	struct manifest found = {0};
	int rc = index_search(s, &m->document, &found, e);

	if (rc <= 0)
		return rc < 0 ? rc : none_fits(s, e);
	memcpy(found.top, m->top, sizeof found.top);
	found.index = buf_take(&m->text);
	manifest_done(m);
	*m = found;
	return 0;
}

int manifest_get(struct repository *repo, struct registry_conn *conn, const char *tag,
		 const struct image_platform *platform, struct manifest *ret, struct err *e)
{
	struct search s = {repo, conn, tag, platform, .offered = BUF_INIT(256)};
	int rc = manifest_top(repo, conn, tag, ret, e);

	if (rc == 0 && is_index(&ret->document))
		rc = index_follow(&s, ret, e);
	if (rc == 0)
		rc = image_check(&ret->document, tag, e);
	if (rc < 0)
		manifest_done(ret);
	buf_done(&s.offered);
	return rc;
}

/* ---- Blobs ---- */

int manifest_blob(struct repository *repo, struct registry_conn *conn,
		  const struct oci_descriptor *d, struct buf *ret, struct err *e)
{
	auto_free char *what = xasprintf("blobs/%s", str_or_empty(d->digest));
	char digest[DIGEST_TEXT_LEN + 1];
	struct response a;
	int rc;

	if (!digest_valid(str_or_empty(d->digest)))
		return err_set(e, -EINVAL, "unsupported digest %.100s: only sha256 is supported",
			       str_or_empty(d->digest));
	rc = repository_request(repo, conn, what, &(struct exchange){0}, &a, e);
	if (rc < 0) {
		(void)err_wrap(e, "error pulling image configuration %s", d->digest);
		return rc;
	}
	digest_of(buf_text(&a.text), a.text.len, digest);
	*ret = a.text;
	a.text = (struct buf){0};
	response_done(&a);
	if (strcmp(digest, d->digest) != 0)
		return err_set(e, -EBADMSG, "digest mismatch: the registry sent %s for blob %s",
			       digest, d->digest);
	return 0;
}

int manifest_blob_size(struct repository *repo, struct registry_conn *conn, const char *digest,
		       int64_t *ret, struct err *e)
{
	auto_free char *what = xasprintf("blobs/%s", digest);
	struct response a;
	int rc = repository_request(repo, conn, what, &(struct exchange){.method = "HEAD"}, &a, e);

	if (rc < 0) {
		(void)err_wrap(e, "cannot get the size of layer %s", digest);
		return rc;
	}
	*ret = a.length;
	response_done(&a);
	return 0;
}
