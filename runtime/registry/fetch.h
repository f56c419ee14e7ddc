/*
 * Fetching blobs: each once, whoever asks for it, a few at a time, and on from where it stopped
 * when a line breaks. What has arrived can be read while the rest comes. Used by pulls.
 */
#pragma once

#include "runtime/image/layer/arrival.h"
#include "runtime/image/store/store.h"
#include "runtime/registry/registry.h"
#include "runtime/registry/supply.h"

struct fetcher;
struct fetch;

/* Its files lie in a folder of their own below the store, and go with it. */
struct fetcher *fetcher_new(struct image_store *store, struct registry *registry);
/* Nobody may be using it any more; what runs is cancelled and waited for. */
void fetcher_free(struct fetcher *f);
/* Whoever waits, here or for a layer, looks again whether it is cancelled. */
void fetcher_wake(struct fetcher *f);

/* Where a blob is, and who may have it. */
struct fetch_source {
	const struct image_ref *ref;
	const struct registry_login *creds; /* or NULL */
	struct supply *supply;              /* asked first; or NULL */
	size_t layer;                       /* for it: the blob's place in the image */
};

/*
 * Begins to fetch a blob, or joins who fetches it already. -EINVAL for a digest of another kind.
 * `cancel` ends the waiting of this user alone. fetch_end() follows in any case.
 */
int fetch_begin(struct fetcher *f, const struct fetch_source *from, const char *digest,
		uint64_t size, struct cancel *cancel, struct fetch **ret, struct err *e);
/* Only joins: NULL when nobody fetches that blob. */
struct fetch *fetch_watch(struct fetcher *f, const char *digest, uint64_t size,
			  struct cancel *cancel);
void fetch_end(struct fetch *x);
/* What has come of it is damaged: whoever wants that blob next fetches it anew. */
void fetch_mark_corrupt(struct fetch *x);

/* The file, valid until fetch_end(), and how far it has come. */
int fetch_dir(const struct fetch *x);
const char *fetch_file(const struct fetch *x);
struct blob_arrival fetch_arrival(struct fetch *x);

enum fetch_state { FETCH_WAITING, FETCH_RUNNING, FETCH_PAUSED, FETCH_DONE, FETCH_FAILED };
struct fetch_view {
	enum fetch_state state;
	uint64_t have, size;
};
struct fetch_view fetch_poll(const struct fetch *x);
