/*
 * Pushing images from the store to their registry.
 *
 * A push uploads the layers that the registry lacks, in parallel, and then the manifest. An image
 * that was pulled keeps its digest. push_run() blocks, so the agent gives it a thread of its own.
 */
#pragma once

#include "runtime/image/export/document.h"
#include "runtime/registry/registry.h"

struct push;

/*
 * Creates a push of one tag or, if `ref` has no tag, of all tags of the repository. Copies `ref`
 * and `creds`; `creds` may be NULL. Returns -EINVAL for an invalid reference or one with a digest.
 */
int push_new(struct image_store *store, struct registry *registry, const char *ref,
	     const struct registry_login *creds, struct push **ret, struct err *e);
void push_free(struct push *p);

/*
 * Runs the push. Errors: -ENOENT (no such local image), -EACCES, or a connection or registry error.
 * It is left to the registry to clean up after a failed push.
 */
int push_run(struct push *p, struct err *e);
/*
 * Pushes the only item of `o` instead: under the push's tag or, if it has none, by its digest. Call
 * documents_done() on `ret` even after an error.
 */
int push_run_item(struct push *p, struct outgoing *o, struct documents *ret, struct err *e);
/* Makes a running push return soon. Any thread may call this. */
void push_cancel(struct push *p);

/* The progress of one layer. */
enum push_phase {
	PUSH_PREPARING,
	PUSH_WAITING, /* for a free upload slot */
	PUSH_PUSHING,
	PUSH_EXISTS,
	PUSH_MOUNTED, /* mounted from another repository of the registry */
	PUSH_DONE,
};
struct push_layer {
	char id[13]; /* a prefix of the diff ID */
	enum push_phase phase;
	uint64_t done, total;
	char from[256]; /* the source repository, for PUSH_MOUNTED */
};
struct push_view {
	unsigned image; /* the number of the current image, from 1 */
	struct push_layer *layers;
	size_t n;
};
/* Reports progress. Any thread may call this, during or after push_run(). */
void push_poll(struct push *p, struct push_view *ret);
void push_view_done(struct push_view *v);

/* The result for one tag. */
struct push_result {
	char *name; /* in familiar form, with its tag */
	char *tag;
	char *digest;
	uint64_t size; /* of the manifest, in bytes */
};
/* Returns the results once push_run() has returned. They are valid until push_free(). */
const struct push_result *push_results(const struct push *p, size_t *ret_n);
