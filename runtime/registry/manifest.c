/*
 * Fetching and verifying manifests, indexes and tag lists. See manifest.h.
 */
#include "runtime/registry/manifest.h"

#include <string.h>

#include "base/limits/image.h"
#include "runtime/image/format/digest.h"

#define DEPTH 4 /* maximum nesting of indexes */
#define TAGS_PAGE "1000"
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

int manifest_digest(struct repository *repo, struct registry_conn *conn, const char *tag,
		    char ret[DIGEST_TEXT_LEN + 1], struct err *e)
{
	auto_free char *what = xasprintf("manifests/%s", tag);
	const struct exchange x = {.method = "HEAD", .accept = ACCEPT};
	struct response a;
	int rc = repository_request(repo, conn, what, &x, &a, e);

	if (rc < 0)
		return rc;
	rc = a.digest && digest_valid(a.digest);
	if (rc)
		memcpy(ret, a.digest, DIGEST_TEXT_LEN + 1);
	response_done(&a);
	return rc;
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

/* Fetches one manifest or index. `ret->digest` is computed from the bytes received. */
static int document_get(struct repository *repo, struct registry_conn *conn, const char *tag,
			struct manifest *ret, struct err *e)
{
	auto_free char *what = xasprintf("manifests/%s", tag);
	const struct exchange x = {.accept = ACCEPT};
	struct response a;
	int rc = repository_request(repo, conn, what, &x, &a, e);

	if (rc < 0)
		return rc;
	digest_of(buf_text(&a.text), a.text.len, ret->digest);
	if (digest_valid(tag) && strcmp(tag, ret->digest) != 0)
		rc = err_set(e, -EBADMSG, "digest mismatch: the registry sent %s for manifest %s",
			     ret->digest, tag);
	if (rc == 0 &&
	    json_read(&oci_document_table, buf_text(&a.text), a.text.len, &ret->document, NULL) < 0)
		rc = err_set(e, -EINVAL, "%s: expected a manifest, but the registry sent %.100s",
			     tag, str_or_empty(a.type));
	if (rc == 0)
		rc = document_check(&a, &ret->document, tag, e);
	if (rc == 0 && !ret->document.media_type) /* optional in OCI; use Content-Type */
		ret->document.media_type = TAKE_PTR(a.type);
	ret->text = a.text;
	a.text = (struct buf){0};
	response_done(&a);
	return rc;
}

static int none_fits(const struct oci_document *index, const struct image_platform *platform,
		     struct err *e)
{
	auto_free char *text = image_platform_text(platform);
	auto_buf offered = BUF_INIT(256);

	LIST_EACH (d, &index->manifests) {
		auto_free char *one =
			d->platform && oci_is_image(d) ? image_platform_text(d->platform) : NULL;

		if (one)
			(void)buf_addf(&offered, " %s", one);
	}
	return err_set(e, -ENOENT,
		       "no matching manifest for %s in the manifest list entries, only for:%s",
		       text, offered.len ? buf_text(&offered) : " nothing");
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

int manifest_get(struct repository *repo, struct registry_conn *conn, const char *tag,
		 const struct image_platform *platform, struct manifest *ret, struct err *e)
{
	int rc;

	*ret = (struct manifest){0};
	rc = document_get(repo, conn, tag, ret, e);
	memcpy(ret->top, ret->digest, sizeof ret->top);
	for (int depth = 0; rc == 0 && ret->document.manifests.n > 0; depth++) {
		const struct oci_descriptor *d = oci_best(&ret->document, platform, NULL);
		struct manifest next = {0};

		if (!d || depth >= DEPTH) {
			rc = none_fits(&ret->document, platform, e);
			break;
		}
		if (!digest_valid(str_or_empty(d->digest))) {
			rc = err_set(e, -EINVAL,
				     "the index of %s has an entry without a sha256 digest", tag);
			break;
		}
		rc = document_get(repo, conn, d->digest, &next, e);
		memcpy(next.top, ret->top, sizeof next.top);
		next.index = ret->index ? TAKE_PTR(ret->index) : buf_take(&ret->text);
		manifest_done(ret);
		*ret = next;
	}
	if (rc == 0)
		rc = image_check(&ret->document, tag, e);
	if (rc < 0)
		manifest_done(ret);
	return rc;
}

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
	if (rc < 0)
		return rc;
	digest_of(buf_text(&a.text), a.text.len, digest);
	*ret = a.text;
	a.text = (struct buf){0};
	response_done(&a);
	if (strcmp(digest, d->digest) != 0)
		return err_set(e, -EBADMSG, "digest mismatch: the registry sent %s for blob %s",
			       digest, d->digest);
	return 0;
}

struct tag_list {
	struct strs tags;
};
static const struct field tag_list_fields[] = {
	FIELD_STRS(struct tag_list, 0, tags, "tags", 0),
};
static TABLE_DEFINE(tag_list, tag_list_fields);

/* Fetches the page that follows the tag `last`, or the first page if `last` is NULL. */
static int tags_page(struct repository *repo, struct registry_conn *conn, const char *last,
		     struct tag_list *ret, struct err *e)
{
	auto_free char *what = last ? xasprintf("tags/list?n=" TAGS_PAGE "&last=%s", last)
				    : xstrdup("tags/list?n=" TAGS_PAGE);
	struct response a;
	int rc = repository_request(repo, conn, what, &(struct exchange){0}, &a, e);

	if (rc < 0)
		return rc;
	rc = json_read(&tag_list_table, buf_text(&a.text), a.text.len, ret, e);
	response_done(&a);
	return rc;
}

int manifest_tags(struct repository *repo, struct registry_conn *conn, struct strs *ret,
		  struct err *e)
{
	bool more = true;

	while (more && ret->n <= LIMIT_REPOSITORY_TAGS) {
		struct tag_list page = {0};
		size_t before = ret->n;
		int rc = tags_page(repo, conn, ret->n ? ret->v[ret->n - 1] : NULL, &page, e);

		if (rc < 0)
			return rc;
		STRS_EACH (tag, &page.tags)
			if (ret->n <= LIMIT_REPOSITORY_TAGS && !strs_has(ret, tag))
				strs_add(ret, tag);
		more = ret->n > before; /* a short page need not be the last one */
		table_done(&tag_list_table, &page);
	}
	if (ret->n > LIMIT_REPOSITORY_TAGS)
		return err_set(
			e, -EMSGSIZE,
			"the repository has more than %d tags: pull the tags that you need by name",
			LIMIT_REPOSITORY_TAGS);
	return 0;
}
