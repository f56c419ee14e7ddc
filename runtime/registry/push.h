/*
 * Pushing images from the store to their registry: what it lacks of them, layers side by side, and
 * the manifest once all of it is there. An image that was pulled keeps its digest. Blocks; made for
 * a thread of its own. Called by the agent.
 */
#pragma once

#include "runtime/image/store/store.h"
#include "runtime/registry/registry.h"

struct push;

/*
 * `ref`: one tag, or all of the repository where it has none. -EINVAL for what is no such
 * reference. All that is given is copied; `login` may be NULL.
 */
int push_new(struct image_store *store, struct registry *registry, const char *ref,
	     const struct registry_login *creds, struct push **ret, struct err *e);
void push_free(struct push *p);

/*
 * 0, or: -ENOENT no such image here; -EACCES; or why the registry cannot be reached or refuses it.
 * What is there of an image that did not come whole the registry throws away itself.
 */
int push_run(struct push *p, struct err *e);
/* From any thread: push_run() returns soon. */
void push_cancel(struct push *p);

/* From any thread, while it runs and after: how far it is. */
enum push_phase {
	PUSH_PREPARING,
	PUSH_WAITING, /* for its turn */
	PUSH_PUSHING,
	PUSH_EXISTS,
	PUSH_MOUNTED, /* the registry has it from another repository */
	PUSH_DONE,
};
struct push_layer {
	char id[13]; /* the start of its diff id */
	enum push_phase phase;
	uint64_t done, total;
	char from[256]; /* of PUSH_MOUNTED */
};
struct push_view {
	unsigned image; /* counts the images, from 1 */
	struct push_layer *layers;
	size_t n;
};
void push_poll(struct push *p, struct push_view *ret);
void push_view_done(struct push_view *v);

/* What the registry has now; valid until push_free(), once push_run() has returned. */
struct push_result {
	char *name; /* familiar, with its tag */
	char *tag;
	char *digest;
	uint64_t size; /* bytes of the manifest */
};
const struct push_result *push_results(const struct push *p, size_t *ret_n);
