/*
 * Fuzzes the parser of a remote cache's index.
 *
 * Each record of an accepted index must lead to a chain that an image could have.
 *
 * Input: The index of a build cache in a registry
 * Runs in: `shoald`, as root
 * Covers: builder/export/cache_index.c
 */
#include <assert.h>
#include <stdint.h>

#include "base/limits/image.h"
#include "builder/export/cache_index.h"

#define N_BLOBS 4

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	auto_free char *text = xstrndup((const char *)data, size);
	struct cache_index index = {0};
	struct err e = ERR_INIT;

	if (cache_index_read(text, N_BLOBS, &index, &e) < 0)
		return 0;
	LIST_EACH (record, &index.records) {
		unsigned depth = 0;

		for (uint32_t n = record->value.layer; n; n = index.layers.v[n - 1].parent) {
			depth++;
			assert(n <= index.layers.n && depth <= LIMIT_IMAGE_LAYERS);
			assert(index.layers.v[n - 1].blob < N_BLOBS);
			assert(digest_valid(index.layers.v[n - 1].diff_id));
		}
	}
	table_done(&cache_index_table, &index);
	return 0;
}
