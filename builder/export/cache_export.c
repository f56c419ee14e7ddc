/*
 * Exporting the cache of a build, inline, to a registry or to the client. See cache_index.h.
 *
 * The entries are indexed in the order of their keys, so that the result does not depend on which
 * of several parallel stages finished first.
 */
#include <string.h>

#include "base/clock.h"
#include "base/limits/build/export.h"
#include "base/limits/image.h"
#include "builder/export/cache_index.h"
#include "builder/export/local_cache.h"
#include "builder/export/options.h"
#include "builder/export/transfer.h"
#include "model/buildkit/content.h"
#include "runtime/image/store/ingest.h"

struct layer_number {
	uint32_t n;
};

struct indexing {
	const struct build_job *job;
	const struct strs *image; /* for an inline cache, the diff IDs of the only blobs */
	struct cache_index index;
	MAP_OF(struct layer_number) layers; /* by chain ID */
	MAP_OF(struct layer_number) blobs;  /* by diff ID */
	struct strs chains, diff_ids;       /* of the blobs of a registry cache */
};

static void indexing_done(struct indexing *x)
{
	table_done(&cache_index_table, &x->index);
	LIST_EACH (layer, &x->layers)
		free(layer->key);
	free(x->layers.v);
	LIST_EACH (blob, &x->blobs)
		free(blob->key);
	free(x->blobs.v);
	strs_done(&x->chains);
	strs_done(&x->diff_ids);
}

static uint32_t indexing_blob(struct indexing *x, const char *chain, const char *diff_id)
{
	const struct layer_number *known = MAP_GET(&x->blobs, diff_id);

	if (known)
		return known->n;
	strs_add(&x->chains, chain);
	strs_add(&x->diff_ids, diff_id);
	return MAP_PUT(&x->blobs, diff_id)->n = (uint32_t)x->chains.n - 1;
}

/* Adds the layers that the index lacks, and returns the number of the top one. */
static uint32_t indexing_layers(struct indexing *x, const struct strs *diff_ids)
{
	char chain[DIGEST_TEXT_LEN + 1] = "";
	uint32_t top = 0;

	STRS_EACH (diff_id, diff_ids) {
		struct layer_number *number;

		ingest_chain(chain, diff_id);
		number = MAP_PUT(&x->layers, chain);
		if (!number->n) {
			*LIST_ADD(&x->index.layers) = (struct cache_layer){
				xstrdup(diff_id), top, indexing_blob(x, chain, diff_id)};
			number->n = (uint32_t)x->index.layers.n;
		}
		top = number->n;
	}
	return top;
}

static int indexing_entry(struct indexing *x, const struct build_cache_entry *entry, struct err *e)
{
	const int64_t *epoch_s = x->job->request->epoch_s;
	CLEANUP(strs_done) struct strs diff_ids = {0};
	struct cache_record record = {.created_ns = entry->state.created_ns};
	struct build_state exported;
	int rc = cache_handle_diff_ids(x->job->handle, &entry->state, &diff_ids, e);

	if (rc == 0 && !x->image)
		rc = cache_handle_export(x->job->handle, &entry->state, x->job->cancel, &exported,
					 e);
	if (rc < 0)
		return rc;
	STRS_EACH (diff_id, &diff_ids)
		if (x->image && !MAP_GET(&x->blobs, diff_id))
			return 0;
	if (epoch_s && record.created_ns / NS_PER_SEC >= *epoch_s)
		record.created_ns = *epoch_s * NS_PER_SEC;
	record.layer = indexing_layers(x, &diff_ids);
	record.origin = entry->state.origin[0] ? xstrdup(entry->state.origin) : NULL;
	*MAP_PUT(&x->index.records, entry->key) = record;
	if (x->index.layers.n > LIMIT_REMOTE_CACHE_LAYERS ||
	    x->index.records.n > LIMIT_REMOTE_CACHE_RECORDS)
		return err_set(e, -EMSGSIZE,
			       "cannot export the cache: it has more than %d layers or %d records; "
			       "use mode=min or build fewer platforms at once",
			       LIMIT_REMOTE_CACHE_LAYERS, LIMIT_REMOTE_CACHE_RECORDS);
	return 0;
}

static int entry_order(const void *a, const void *b)
{
	return strcmp(((const struct build_cache_entry *)a)->key,
		      ((const struct build_cache_entry *)b)->key);
}

/* Indexes all entries or only the final ones, and appends the index to `ret`. */
static int indexing_run(struct indexing *x, const struct build_result *result, bool all,
			struct buf *ret, struct err *e)
{
	auto_free struct build_cache_entry *sorted = xcalloc(result->cache.n + 1, sizeof *sorted);
	size_t n = 0;
	int rc = 0;

	/* An inline cache is part of the image's ID, which a rebuild must not change. */
	LIST_EACH (entry, &result->cache)
		if ((all || entry->final) && (entry->stable || !x->image))
			sorted[n++] = *entry;
	qsort(sorted, n, sizeof *sorted, entry_order);
	for (size_t i = 0; rc == 0 && i < n; i++)
		rc = indexing_entry(x, &sorted[i], e);
	if (rc == 0 && json_write(&cache_index_table, &x->index, ret) < 0)
		return err_set(e, -EMSGSIZE, "cannot export the cache: its index is too large");
	return rc;
}

int cache_export_inline(const struct build_job *job, const struct build_result *result,
			const struct build_image *image, struct buf *ret, struct err *e)
{
	CLEANUP(indexing_done)
	struct indexing x = {.job = job, .image = &image->config.rootfs.diff_ids};

	for (size_t i = 0; i < x.image->n; i++)
		MAP_PUT(&x.blobs, x.image->v[i])->n = (uint32_t)i;
	return indexing_run(&x, result, false, ret, e);
}

/* Returns the full reference of the cache, which the caller frees. */
static char *cache_name(const struct cache_export *options)
{
	auto_ref ref = {0};

	if (options->local || image_ref_parse(options->ref, &ref, NULL) < 0)
		return xstrdup(options->ref);
	image_ref_default_tag(&ref);
	return image_ref_text(&ref);
}

static int cache_push(const struct build_job *job, const struct build_result *result,
		      const struct cache_export *options, struct build_vertex *v,
		      struct documents *ret, struct err *e)
{
	CLEANUP(indexing_done) struct indexing x = {.job = job};
	auto_buf index = BUF_INIT(LIMIT_IMAGE_CONFIG);
	struct outgoing_artifact artifact = {.config_type = CACHE_CONFIG_TYPE,
					     .style = &options->style,
					     .chains = &x.chains,
					     .diff_ids = &x.diff_ids};
	auto_free char *name = cache_name(options);
	struct outgoing *o = NULL;
	int rc = indexing_run(&x, result, options->max, &index, e);

	artifact.config = buf_text(&index);
	if (rc == 0)
		rc = outgoing_open_artifact(job->host->store, &artifact, &o, e);
	if (rc < 0)
		return rc;
	progress_note(job->progress, v, "preparing build cache for export");
	rc = build_push(job, o, name, v, ret, e);
	outgoing_close(o);
	return rc;
}

/* Exports on a vertex of its own. Returns 1, 0 after an error that is to be ignored, or -errno. */
static int cache_export_run(const struct build_job *job, const struct build_result *result,
			    const struct cache_export *options, struct documents *ret,
			    struct err *e)
{
	struct build_vertex *v = progress_add(job->progress, "exporting cache to %s",
					      options->local ? "client directory" : "registry");
	struct err why = ERR_INIT;
	int rc = cache_push(job, result, options, progress_start(job->progress, v), ret, &why);

	if (progress_end(job->progress, v, rc, &why) == 0)
		return 1;
	return options->ignore_error && rc != -ECANCELED ? 0 : err_set(e, rc, "%s", err_text(&why));
}

int cache_export_registry(const struct build_job *job, const struct build_result *result,
			  const struct cache_export *options, struct err *e)
{
	CLEANUP(documents_done) struct documents documents = {0};
	int rc = cache_export_run(job, result, options, &documents, e);

	return MIN_OF(rc, 0);
}

int cache_export_local(const struct build_job *job, const struct build_result *result,
		       const struct cache_export *options, struct strmap *response, struct err *e)
{
	CLEANUP(documents_done) struct documents documents = {0};
	auto_buf text = BUF_INIT(LIMIT_IMAGE_CONFIG);
	int rc = cache_export_run(job, result, options, &documents, e);

	if (rc <= 0)
		return rc;
	(void)json_write(&oci_descriptor_table, &documents_top(&documents)->descriptor, &text);
	strmap_set(response, BK_CACHE_MANIFEST, buf_text(&text));
	return 0;
}
