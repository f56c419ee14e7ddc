/*
 * Using a cache that another build exported. See remote_cache.h and cache_index.h.
 *
 * Only the indexes are read at first. A layer is downloaded when a step hits it, and is verified
 * against its digest and its diff ID like that of any image. Whether it really is the result of
 * that step cannot be verified, so write access to a cache gives control of the builds that use it.
 */
#include "builder/export/remote_cache.h"

#include <string.h>

#include "base/limits/build/export.h"
#include "base/limits/image.h"
#include "builder/export/cache_index.h"
#include "builder/export/options.h"
#include "builder/export/transfer.h"
#include "runtime/image/store/ingest.h"

#define BUILDKIT_CONFIG_TYPE "application/vnd.buildkit.cacheconfig.v0"
#define BUILDKIT_INLINE_KEY "moby.buildkit.cache.v0"

struct cache_source {
	char *ref;
	struct cache_index index;
	struct image_offer remote; /* only its layers: the blobs in the registry */
	struct strs local;         /* instead, the chain IDs of a local image's layers */
	_Atomic bool failed;       /* a download has failed, so no more are tried */
};

struct remote_cache {
	const struct build_job *job;
	LIST_OF(struct cache_source *) sources;
};

/* The members of an image's configuration that hold an inline cache. */
struct inline_caches {
	char *ours, *buildkit;
};
static const struct field inline_caches_fields[] = {
	FIELD_RAW(struct inline_caches, 0, ours, CACHE_INLINE_KEY, 0),
	FIELD_RAW(struct inline_caches, 0, buildkit, BUILDKIT_INLINE_KEY, 0),
};
static TABLE_DEFINE(inline_caches, inline_caches_fields);

/* ---- Reading indexes ---- */

/* The import of one reference, which gives a source for each platform of an image. */
struct importing {
	struct remote_cache *cache;
	const struct build_job *job;
	const char *ref;
	size_t found;
	bool complete; /* a local image has the cache of all requested platforms */
	bool buildkit; /* it has a cache in BuildKit's format */
};

static int importing_add(struct importing *m, const char *text, size_t n_blobs,
			 struct cache_source **ret, struct err *e)
{
	struct cache_index index = {0};
	int rc = cache_index_read(text, n_blobs, &index, e);

	if (rc < 0)
		return rc;
	*ret = *LIST_ADD(&m->cache->sources) = xcalloc(1, sizeof **ret);
	(*ret)->ref = xstrdup(m->ref);
	(*ret)->index = index;
	m->found++;
	return 0;
}

/* Adds the inline cache of an image. `*ret` stays NULL if it has none. */
static int importing_inline(struct importing *m, const char *config, size_t n_blobs,
			    struct cache_source **ret, struct err *e)
{
	struct inline_caches caches = {0};
	int rc = json_read(&inline_caches_table, config, strlen(config), &caches, e);

	m->buildkit = m->buildkit || caches.buildkit;
	if (rc == 0 && caches.ours)
		rc = importing_add(m, caches.ours, n_blobs, ret, e);
	table_done(&inline_caches_table, &caches);
	return rc;
}

static bool importing_is_covered(const struct importing *m, const struct image_config *config)
{
	const struct strs *platforms = &m->job->request->platforms;

	return platforms->n == 0 ||
	       (platforms->n == 1 &&
		image_platform_check(platforms->v[0], config, m->ref, NULL) == 0);
}

static int importing_local(struct importing *m, struct err *e)
{
	char chain[DIGEST_TEXT_LEN + 1] = "";
	struct cache_source *source = NULL;
	struct build_state state;
	struct image image;
	int rc;

	if (image_get(m->job->host->store, m->ref, &image, NULL) < 0)
		return 0;
	rc = cache_handle_image(m->job->handle, image.id, &state, e);
	if (rc == 0)
		rc = importing_inline(m, image.config_text, image.config.rootfs.diff_ids.n, &source,
				      e);
	for (size_t i = 0; source && i < image.config.rootfs.diff_ids.n; i++) {
		ingest_chain(chain, image.config.rootfs.diff_ids.v[i]);
		strs_add(&source->local, chain);
	}
	m->complete = source && importing_is_covered(m, &image.config);
	table_done(&image_table, &image);
	return rc;
}

static int importing_manifest(struct importing *m, const struct oci_document *manifest,
			      const char *config, struct err *e)
{
	const char *type = str_or_empty(manifest->config->media_type);
	struct cache_source *source = NULL;
	int rc = 0;

	LIST_EACH (blob, &manifest->layers)
		if (!digest_valid(blob->digest) || blob->size < 0)
			return err_set(e, -EINVAL,
				       "the manifest has a layer without a sha256 digest or size");
	if (strcmp(type, CACHE_CONFIG_TYPE) == 0)
		rc = importing_add(m, config, manifest->layers.n, &source, e);
	else if (strcmp(type, BUILDKIT_CONFIG_TYPE) == 0)
		m->buildkit = true;
	else if (!oci_foreign_type(manifest))
		rc = importing_inline(m, config, manifest->layers.n, &source, e);
	for (size_t i = 0; source && i < manifest->layers.n; i++)
		*LIST_ADD(&source->remote.layers) = (struct offer_blob){
			xstrdup(manifest->layers.v[i].digest), manifest->layers.v[i].size};
	return rc;
}

/* Fetches a document into `ret`, and imports it if it is a manifest. */
static int importing_document(struct importing *m, const char *ref, struct oci_document *ret,
			      struct err *e)
{
	auto_free char *config = NULL;
	auto_build_pull p = {0};
	int rc = build_pull_open(m->job, ref, NULL, &p, e);

	if (rc == 0)
		rc = build_pull_document(&p, ret, &config, e);
	return rc == 0 && config ? importing_manifest(m, ret, config, e) : rc;
}

/* Imports the entry of an index that suits `platform`, which is NULL for the host's. */
static int importing_platform(struct importing *m, const struct oci_document *index,
			      const char *platform, struct err *e)
{
	const struct oci_descriptor *entry = NULL;
	struct oci_document manifest = {0};
	struct image_platform wanted;
	auto_free char *text = NULL;
	auto_ref ref = {0};
	int rc = image_platform_read(platform, &wanted, e);

	if (rc == 0)
		entry = oci_best(index, &wanted, NULL);
	table_done(&image_platform_table, &wanted);
	if (!entry)
		return rc;
	if (!digest_valid(entry->digest))
		return err_set(e, -EINVAL, "the index has an entry without a sha256 digest");
	rc = image_ref_parse(m->ref, &ref, e);
	if (rc < 0)
		return rc;
	str_set(&ref.digest, entry->digest);
	text = image_ref_text(&ref);
	rc = importing_document(m, text, &manifest, e);
	table_done(&oci_document_table, &manifest);
	return rc;
}

static int importing_remote(struct importing *m, struct err *e)
{
	const struct strs *platforms = &m->job->request->platforms;
	struct oci_document top = {0};
	int rc = importing_document(m, m->ref, &top, e);

	LIST_EACH (entry, &top.manifests)
		if (strcmp(str_or_empty(entry->media_type), BUILDKIT_CONFIG_TYPE) == 0)
			m->buildkit = true;
	for (size_t i = 0; rc == 0 && i < MAX_OF(platforms->n, (size_t)1); i++)
		rc = importing_platform(m, &top, platforms->n ? platforms->v[i] : NULL, e);
	table_done(&oci_document_table, &top);
	return rc;
}

static void importing_warn(const struct importing *m, struct build_vertex *v)
{
	auto_free char *message = xasprintf(
		"the cache %s is skipped: %s", m->ref,
		m->buildkit ? "BuildKit wrote it, and Shoal has other cache keys"
			    : "no inline cache was found; build it with BUILDKIT_INLINE_CACHE=1");

	progress_warn(m->job->progress, v, &(struct build_warning){.message = message});
}

static void cache_import(struct remote_cache *c, const char *ref)
{
	const struct build_job *job = c->job;
	struct importing m = {.cache = c, .job = job, .ref = ref};
	struct build_vertex *v = progress_start(
		job->progress,
		progress_add(job->progress, "importing cache manifest from %s", ref));
	struct err why = ERR_INIT;
	int rc = importing_local(&m, &why);

	/* As in Docker, the classic API uses only local images. */
	if (rc == 0 && !m.complete && !job->request->classic)
		rc = importing_remote(&m, &why);
	if (rc == 0 && !m.found)
		importing_warn(&m, v);
	(void)progress_end(job->progress, v, rc, &why);
}

int remote_cache_open(const struct build_job *job, struct remote_cache **ret, struct err *e)
{
	const struct build_targets *from = &job->request->cache_from;
	CLEANUP(strs_done) struct strs refs = {0};
	struct remote_cache *c;
	int rc = 0;

	*ret = NULL;
	if (from->list.n > LIMIT_BUILD_OUTPUTS)
		return err_set(e, -E2BIG, "a build can import at most %d caches",
			       LIMIT_BUILD_OUTPUTS);
	LIST_EACH (target, &from->list) {
		const char *ref;

		rc = cache_import_read(target, &ref, e);
		if (rc < 0)
			return rc;
		if (!strs_has(&refs, ref))
			strs_add(&refs, ref);
	}
	c = xcalloc(1, sizeof *c);
	c->job = job;
	for (size_t i = 0; rc == 0 && i < refs.n; i++) {
		cache_import(c, refs.v[i]);
		rc = cancel_check(job->cancel, e);
	}
	if (rc < 0 || c->sources.n == 0)
		remote_cache_close(c);
	else
		*ret = c;
	return rc;
}

void remote_cache_close(struct remote_cache *c)
{
	if (!c)
		return;
	LIST_EACH (source, &c->sources) {
		free((*source)->ref);
		table_done(&cache_index_table, &(*source)->index);
		table_done(&image_offer_table, &(*source)->remote);
		strs_done(&(*source)->local);
		free(*source);
	}
	free(c->sources.v);
	free(c);
}

/* ---- Restoring a record ---- */

struct restoring {
	const struct build_job *job;
	const struct cache_source *source;
	const struct cache_layer *layers[LIMIT_IMAGE_LAYERS]; /* bottom first */
	size_t n;
	struct build_state state;
};

static int restoring_keep(void *arg, const char *chain, struct err *e)
{
	struct restoring *r = arg;
	int rc = cache_handle_chain(r->job->handle, chain, &r->state, e);

	return rc < 0 ? rc : 0;
}

static int restoring_remote(struct restoring *r, struct build_vertex *vertex, struct err *e)
{
	struct offer_blob blobs[LIMIT_IMAGE_LAYERS];
	char *diff_ids[LIMIT_IMAGE_LAYERS];
	const struct pull_chain chain = {&(struct strs){diff_ids, r->n}, blobs, restoring_keep, r};
	auto_build_pull p = {0};
	int rc = build_pull_open(r->job, r->source->ref, NULL, &p, e);

	for (size_t i = 0; i < r->n; i++) {
		diff_ids[i] = r->layers[i]->diff_id;
		blobs[i] = r->source->remote.layers.v[r->layers[i]->blob];
	}
	return rc < 0 ? rc : build_pull_layers(&p, &chain, vertex, e);
}

/* Stacks layers of a local image in another way than it does, as COPY --link needs. */
static int restoring_local(struct restoring *r, const char *chain, struct err *e)
{
	struct build_state below = {0};

	for (size_t i = 0; i < r->n; i++) {
		struct build_state layer = {0};
		int rc = cache_handle_chain(r->job->handle, r->source->local.v[r->layers[i]->blob],
					    &layer, e);

		if (rc >= 0)
			rc = cache_handle_stack(r->job->handle, &below, &layer, &r->state, e);
		if (rc < 0)
			return rc;
		below = r->state;
	}
	if (strcmp(below.chain, chain) != 0)
		return err_set(e, -EINVAL, "the cache does not match the image's layers");
	return 0;
}

static int restoring_run(struct restoring *r, const struct cache_record *record,
			 struct build_vertex *vertex, struct err *e)
{
	const struct cache_layer *all = r->source->index.layers.v;
	char chain[DIGEST_TEXT_LEN + 1] = "";
	size_t at;
	int rc;

	for (uint32_t n = record->layer; n; n = all[n - 1].parent)
		r->n++;
	at = r->n;
	for (uint32_t n = record->layer; n; n = all[n - 1].parent)
		r->layers[--at] = &all[n - 1];
	for (size_t i = 0; i < r->n; i++)
		ingest_chain(chain, r->layers[i]->diff_id);
	rc = r->n ? cache_handle_chain(r->job->handle, chain, &r->state, e) : 1;
	if (rc == 0)
		rc = r->source->local.n ? restoring_local(r, chain, e)
					: restoring_remote(r, vertex, e);
	r->state.created_ns = record->created_ns;
	if (record->origin)
		memcpy(r->state.origin, record->origin, sizeof r->state.origin);
	return rc < 0 ? rc : 0;
}

int remote_cache_lookup(struct remote_cache *c, const char *key, struct build_vertex *vertex,
			struct build_state *ret, struct err *e)
{
	for (size_t i = 0; c && i < c->sources.n; i++) {
		struct cache_source *source = c->sources.v[i];
		const struct cache_record *record = MAP_GET(&source->index.records, key);
		struct restoring r = {.job = c->job, .source = source};
		auto_free char *message = NULL;
		struct err why = ERR_INIT;

		if (!record || source->failed)
			continue;
		if (restoring_run(&r, record, vertex, &why) == 0) {
			*ret = r.state;
			return 1;
		}
		if (cancel_check(c->job->cancel, e) < 0)
			return -ECANCELED;
		source->failed = true;
		message = xasprintf("cannot use the cache %s: %s\n", source->ref, err_text(&why));
		progress_log(c->job->progress, progress_start(c->job->progress, vertex),
			     BUILD_STDERR, message, strlen(message));
	}
	return 0;
}
