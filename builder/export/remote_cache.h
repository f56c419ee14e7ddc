/*
 * Using a cache that another build exported, inside an image or to a registry.
 */
#pragma once

#include "builder/common/job.h"

struct remote_cache;

/*
 * Reads the indexes of the request's `cache_from`. A cache that cannot be read is reported and
 * skipped, and an unsupported type is an error. `*ret` is NULL if there are none.
 */
int remote_cache_open(const struct build_job *job, struct remote_cache **ret, struct err *e);
void remote_cache_close(struct remote_cache *c); /* accepts NULL */
/*
 * Returns 1 and the state that is recorded under `key`, after downloading its missing layers, or 0.
 * A failed download is reported on `vertex` and counts as a miss. Any thread may call this.
 */
int remote_cache_lookup(struct remote_cache *c, const char *key, struct build_vertex *vertex,
			struct build_state *ret, struct err *e);
