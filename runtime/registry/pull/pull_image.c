/*
 * Pulling one image: finding it in the store or the registry, and publishing it under its names.
 */
#include <string.h>

#include "base/limits/image.h"
#include "runtime/image/format/digest.h"
#include "runtime/image/store/store_task.h"
#include "runtime/registry/pull/pull_impl.h"

/* Builds the image's names: one with the tag, unless that is a digest, and one with `digest`. */
static void names_of(const struct pull *p, const char *tag, const char *digest, struct strs *ret)
{
	struct image_ref ref = {.domain = p->ref.domain, .path = p->ref.path};
	auto_free char *by_tag = NULL, *by_digest = NULL;

	if (!digest_valid(tag)) {
		ref.tag = (char *)(uintptr_t)tag;
		by_tag = image_ref_text(&ref);
		strs_add(ret, by_tag);
	}
	if (!digest)
		return;
	ref.tag = NULL;
	ref.digest = (char *)(uintptr_t)digest;
	by_digest = image_ref_text(&ref);
	strs_add(ret, by_digest);
}

static void result_add(struct pull *p, const char *tag, const char *digest, const char *id,
		       bool newer)
{
	struct image_ref ref = {.domain = p->ref.domain, .path = p->ref.path};

	if (digest_valid(tag))
		ref.digest = (char *)(uintptr_t)tag;
	else
		ref.tag = (char *)(uintptr_t)tag;
	*LIST_ADD(&p->results) = (struct pull_result){.name = image_ref_familiar(&ref),
						      .tag = xstrdup(tag),
						      .digest = xstrdup(digest),
						      .id = xstrdup(id),
						      .newer = newer};
}

static int image_publish(struct pull *p, struct ingest *in, const struct pending_image *b,
			 int64_t created_ns, int64_t top, struct err *e)
{
	char id[DIGEST_TEXT_LEN + 1], manifest[DIGEST_TEXT_LEN + 1] = "";
	char before[DIGEST_TEXT_LEN + 1] = "";
	const struct image_offer *o = &b->offer;
	struct strs names = {0};
	const struct ingest_image image = {.id = id,
					   .config_text = o->config,
					   .config_n = strlen(o->config),
					   .created_ns = created_ns,
					   .manifest_digest = manifest,
					   .manifest_text = o->manifest,
					   .manifest_n = strlen(str_or_empty(o->manifest)),
					   .index = o->index,
					   .names = &names,
					   .layer = top,
					   .for_task = p->for_task};
	int rc;

	digest_of(image.config_text, image.config_n, id);
	if (o->manifest)
		digest_of(image.manifest_text, image.manifest_n, manifest);
	if (!p->by_id)
		names_of(p, b->tag, b->digest, &names);
	if (names.n)
		(void)image_id(p->store, names.v[0], before, NULL);
	rc = ingest_publish(in, &image, 1, e);
	if (rc == 0)
		result_add(p, b->tag, b->digest, id, strcmp(before, id) != 0);
	strs_done(&names);
	return rc;
}

static int image_ingest(struct pull *p, struct ingest *in, const struct pending_image *b,
			int64_t created_ns, struct err *e)
{
	int64_t top;
	int rc = pull_layers_begin(p, in, b->supply, e);

	if (rc < 0)
		return rc;
	if (p->supply)
		p->supply->begun(p->supply, &b->offer, !b->supply);
	rc = pull_layers_unpack(p, in, &top, e);
	return rc < 0 ? rc : image_publish(p, in, b, created_ns, top, e);
}

/* A single-platform image is pulled even if another platform was requested. Warn about that. */
static void platform_note(struct pull *p, const struct image_config *config)
{
	const struct image_platform is = image_platform_of(config);
	struct pull_result *result = &p->results.v[p->results.n - 1];
	auto_free char *wanted = NULL, *found = NULL;

	if (!p->has_platform || image_platform_suits(&p->platform, config))
		return;
	wanted = image_platform_text(&p->platform);
	found = image_platform_text(&is);
	result->warning = xasprintf("image with reference %s was found but does not match the "
				    "specified platform: wanted %s, actual: %s",
				    result->name, wanted, found);
}

int pull_image(struct pull *p, const struct pending_image *b, struct err *e)
{
	struct image_config config = {0};
	struct ingest *in;
	int rc = offer_config(&b->offer, &config, e);

	if (rc < 0)
		return rc;
	rc = image_platform_check_os(&config, e);
	if (rc == 0)
		rc = ingest_open(p->store, &in, e);
	if (rc == 0) {
		pull_layers_set(p, b->offer.layers.v, &config.rootfs.diff_ids);
		rc = image_ingest(p, in, b, config.created_ns, e);
		ingest_close(in);
		pull_layers_end(p);
	}
	if (rc == 0)
		platform_note(p, &config);
	table_done(&image_config_table, &config);
	return rc;
}

/* ---- From the registry ---- */

int pull_manifest_offer(struct pull *p, struct manifest *m, struct image_offer *ret, struct err *e)
{
	auto_buf text = BUF_INIT(LIMIT_IMAGE_CONFIG);
	int rc = manifest_blob(&p->repo, p->conn, m->document.config, &text, e);

	if (rc < 0)
		return rc;
	if (strlen(buf_text(&text)) != text.len)
		return err_set(e, -EINVAL, "the image configuration of %s contains a NUL byte",
			       m->digest);
	/* Docker ignores the sizes, so some tools leave them out or write -1. */
	LIST_EACH (d, &m->document.layers)
		if (rc == 0 && d->size <= 0 && digest_valid(d->digest))
			rc = manifest_blob_size(&p->repo, p->conn, d->digest, &d->size, e);
	if (rc < 0)
		return rc;
	ret->config = buf_take(&text);
	ret->manifest = buf_take(&m->text);
	ret->index = TAKE_PTR(m->index);
	LIST_EACH (d, &m->document.layers)
		*LIST_ADD(&ret->layers) = (struct offer_blob){xstrdup(d->digest), d->size};
	return 0;
}

int pull_from_registry(struct pull *p, const char *tag, struct err *e)
{
	struct manifest m;
	struct pending_image b = {.tag = tag, .digest = m.top};
	int rc = manifest_get(&p->repo, p->conn, tag, &p->platform, &m, e);

	if (rc < 0)
		return rc;
	rc = pull_manifest_offer(p, &m, &b.offer, e);
	if (rc == 0)
		rc = pull_image(p, &b, e);
	table_done(&image_offer_table, &b.offer);
	manifest_done(&m);
	return rc;
}

/* ---- From the store ---- */

/*
 * Returns whether the stored image `name` is the one that `digest` leads to on the pull's platform,
 * and sets its ID. An index covers several platforms, and the store may have another one's image.
 */
static bool stored_image_fits(struct pull *p, const char *name, const char *digest,
			      char ret[DIGEST_TEXT_LEN + 1])
{
	auto_free char *platform = image_platform_text(&p->platform);
	const struct offer_request request = {.ref = name, .digest = digest, .platform = platform};
	struct image_config config = {0};
	struct image_offer stored;
	bool fits;

	if (offer_find(p->store, &request, &stored, NULL, NULL) < 0)
		return false;
	digest_of(stored.config, strlen(stored.config), ret);
	/* A full pull warns about an image for another platform than the requested one. */
	fits = !p->has_platform ||
	       (image_config_read(stored.config, strlen(stored.config), &config, NULL) == 0 &&
		image_platform_suits(&p->platform, &config));
	table_done(&image_config_table, &config);
	table_done(&image_offer_table, &stored);
	return fits;
}

int pull_from_store(struct pull *p, const char *tag, struct err *e)
{
	char digest[DIGEST_TEXT_LEN + 1], id[DIGEST_TEXT_LEN + 1], named[DIGEST_TEXT_LEN + 1];
	struct strs names = {0};
	int rc = 1;

	if (digest_valid(tag))
		memcpy(digest, tag, sizeof digest);
	else
		rc = manifest_digest(&p->repo, p->conn, tag, digest, e);
	if (rc <= 0)
		return rc;
	names_of(p, tag, digest, &names);
	rc = stored_image_fits(p, names.v[names.n - 1], digest, id);
	if (rc && !p->for_task && image_claim(p->store, id, NULL) < 0)
		rc = 0; /* it has just been garbage-collected */
	if (rc && names.n > 1 &&
	    (image_id(p->store, names.v[0], named, NULL) < 0 || strcmp(named, id) != 0)) {
		rc = p->for_task ? image_name_for_task(p->store, id, names.v[0], e)
				 : image_tag(p->store, names.v[1], names.v[0], e);
		rc = rc < 0 ? rc : 2;
	}
	if (rc > 0) {
		result_add(p, tag, digest, id, rc == 2);
		(void)pthread_mutex_lock(&p->lock);
		p->known = true;
		(void)pthread_mutex_unlock(&p->lock);
	}
	strs_done(&names);
	return rc;
}
