/*
 * The index of a remote cache. See cache_index.h.
 */
#include "builder/export/cache_index.h"

#include <string.h>

#include "base/limits/build/export.h"
#include "base/limits/image.h"

static const struct field cache_layer_fields[] = {
	FIELD_STR(struct cache_layer, 0, diff_id, "diff", FIELD_REQUIRED),
	FIELD_U32(struct cache_layer, 0, parent, "parent", FIELD_OMIT),
	FIELD_U32(struct cache_layer, 0, blob, "blob", 0),
};
static TABLE_DEFINE(cache_layer, cache_layer_fields);

static const struct field cache_record_fields[] = {
	FIELD_U32(struct cache_record, 0, layer, "layer", 0),
	FIELD_TIME(struct cache_record, 0, created_ns, "created", FIELD_OMIT),
	FIELD_STR(struct cache_record, 0, origin, "origin", FIELD_OMIT),
};
static TABLE_DEFINE(cache_record, cache_record_fields);

static const struct field cache_index_fields[] = {
	FIELD_LIST(struct cache_index, 0, layers, "layers", 0, cache_layer),
	FIELD_MAP(struct cache_index, 0, records, "records", 0, cache_record),
};
TABLE_DEFINE(cache_index, cache_index_fields);

static int index_check_layers(const struct cache_index *index, size_t n_blobs, struct err *e)
{
	auto_free unsigned *depths = xcalloc(index->layers.n + 1, sizeof *depths);

	for (size_t n = 1; n <= index->layers.n; n++) {
		const struct cache_layer *layer = &index->layers.v[n - 1];

		if (!digest_valid(layer->diff_id) || layer->parent >= n || layer->blob >= n_blobs)
			return err_set(e, -EINVAL,
				       "layer %zu has an invalid digest, parent or blob", n);
		depths[n] = depths[layer->parent] + 1;
		if (depths[n] > LIMIT_IMAGE_LAYERS)
			return err_set(e, -EMSGSIZE, "a step has more than %d layers",
				       LIMIT_IMAGE_LAYERS);
	}
	return 0;
}

static int index_check(const struct cache_index *index, size_t n_blobs, struct err *e)
{
	if (index->layers.n > LIMIT_REMOTE_CACHE_LAYERS ||
	    index->records.n > LIMIT_REMOTE_CACHE_RECORDS)
		return err_set(e, -EMSGSIZE, "it has more than %d layers or %d records",
			       LIMIT_REMOTE_CACHE_LAYERS, LIMIT_REMOTE_CACHE_RECORDS);
	LIST_EACH (record, &index->records)
		if (record->value.layer > index->layers.n || record->value.created_ns < 0 ||
		    (record->value.origin && !digest_valid(record->value.origin)))
			return err_set(
				e, -EINVAL,
				"a record has an invalid layer or time, or an invalid origin");
	return index_check_layers(index, n_blobs, e);
}

int cache_index_read(const char *text, size_t n_blobs, struct cache_index *ret, struct err *e)
{
	int rc = json_read(&cache_index_table, text, strlen(text), ret, e);

	if (rc == 0)
		rc = index_check(ret, n_blobs, e);
	if (rc == 0)
		return 0;
	table_done(&cache_index_table, ret);
	return err_wrap(e, "invalid cache");
}
