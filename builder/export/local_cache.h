/*
 * Caches of type local, which are OCI layouts in a directory of the client.
 *
 * They have the same manifest and blobs as a registry cache, so transfer.h offers both through the
 * same functions. A local reference is "local://DIRECTORY@DIGEST", which no image can be named. The
 * digest is the manifest's, and is empty for an export. This header is private to builder/export.
 */
#pragma once

#include "builder/common/job.h"
#include "runtime/image/export/document.h"
#include "runtime/registry/pull/pull.h"

/* Returns a local reference, which the caller frees. */
char *local_cache_ref(const char *dir, const char *digest);
bool local_cache_is_ref(const char *text);

/* Like pull_document(). */
int local_cache_document(const struct build_job *job, const char *ref, struct oci_document *ret,
			 char **ret_config, struct err *e);
/* Like pull_layers(). Reports each layer that it reads on `vertex`. */
int local_cache_layers(const struct build_job *job, const char *ref, const struct pull_chain *chain,
		       struct build_vertex *vertex, struct err *e);
/* Writes the blobs that the directory lacks of the only image of `o`, and appends its manifest. */
int local_cache_write(const struct build_job *job, struct outgoing *o, const char *ref,
		      struct build_vertex *vertex, struct documents *ret, struct err *e);

/* ---- cache_export.c ---- */

struct cache_export;

/* Writes the cache on a vertex of its own, and adds the manifest for the client's index to
 * `response`. */
int cache_export_local(const struct build_job *job, const struct build_result *result,
		       const struct cache_export *options, struct strmap *response, struct err *e);
