/*
 * The attributes of outputs and remote caches, with BuildKit's names.
 *
 * An attribute that is unknown or not implemented is an error, unless relax.h has removed it. This
 * header is private to builder/export.
 */
#pragma once

#include "builder/common/request.h"
#include "runtime/image/store/store_built.h"

enum output_type { OUTPUT_NONE, OUTPUT_IMAGE, OUTPUT_OCI, OUTPUT_DOCKER, OUTPUT_LOCAL, OUTPUT_TAR };

enum annotation_level {
	ANNOTATE_MANIFEST,
	ANNOTATE_MANIFEST_DESCRIPTOR,
	ANNOTATE_INDEX,
	ANNOTATE_INDEX_DESCRIPTOR,
};

struct annotation {
	enum annotation_level level;
	char *platform;          /* in normal form; NULL for all */
	const char *key, *value; /* borrowed from the target */
};

struct output {
	enum output_type type;
	struct strs names;        /* full references, with a tag unless `by_digest` is set */
	struct image_style style; /* without annotations */
	LIST_OF(struct annotation) annotations;
	bool push, by_digest, canonical, store;
	bool rewrite_timestamp;
	bool split, split_given; /* a directory for each platform */
};

/* Parses an output. Call output_done() even after an error. */
int output_read(const struct build_target *target, struct output *ret, struct err *e);
void output_done(struct output *o);
#define auto_output CLEANUP(output_done) struct output

struct cache_export {
	const char *ref; /* borrowed from the target; NULL for an inline cache */
	bool local;      /* `ref` is a directory of the client; see local_cache.h */
	bool max;        /* all steps, and not only those of the final stage */
	bool ignore_error;
	struct image_style style;
};

/* Parses a target of --cache-to. Call cache_export_done() even after an error. */
int cache_export_read(const struct build_target *target, struct cache_export *ret, struct err *e);
void cache_export_done(struct cache_export *c);
#define auto_cache_export CLEANUP(cache_export_done) struct cache_export

/* Validates one attribute of a cache. Returns -ENOSYS if it is not supported. */
int cache_attr_check(const char *type, const struct strmap_entry *a, struct err *e);

/* Parses a target of --cache-from, and returns its reference, which it owns. */
int cache_import_read(const struct build_target *target, const char **ret, struct err *e);
