/*
 * Blob downloads for pulls.
 *
 * The fetcher downloads a blob once for all pulls from one registry with the same credentials, and
 * limits the number of concurrent downloads. It resumes after a broken connection. A blob can be
 * read while it is still downloading. A struct fetch is one pull's handle on a download.
 */
#pragma once

#include "runtime/image/layer/arrival.h"
#include "runtime/image/store/store.h"
#include "runtime/registry/registry.h"
#include "runtime/registry/pull/supply.h"

struct fetcher;
struct fetch;
struct repository;

/* Creates a fetcher. Its files are in a temporary directory of the store, removed with it. */
struct fetcher *fetcher_new(struct image_store *store, struct registry *registry);
/* Cancels running downloads, waits for them and frees the fetcher, which must be unused. */
void fetcher_free(struct fetcher *f);
/* Wakes all threads that wait for a blob or a layer, so that they check for cancellation. */
void fetcher_wake(struct fetcher *f);

/* Where to download a blob from, and with which credentials. */
struct fetch_source {
	const struct repository *repo; /* the download joins its operation */
	struct supply *supply;         /* tried before the registry, or NULL */
	size_t layer;                  /* the blob's index in the image, for `supply` */
};

/*
 * Starts a download, or joins a running one with the same registry and credentials. `cancel`
 * interrupts only this caller's waits. Returns -EINVAL unless the digest is sha256. Call
 * fetch_end() on `*ret` even after an error.
 */
int fetch_begin(struct fetcher *f, const struct fetch_source *from, const char *digest,
		uint64_t size, struct cancel *cancel, struct fetch **ret, struct err *e);
/* Joins any existing download of the blob. Returns NULL if there is none. */
struct fetch *fetch_watch(struct fetcher *f, const char *digest, uint64_t size,
			  struct cancel *cancel);
/* Releases the handle, which may be NULL. Releasing the last one cancels the download. */
void fetch_end(struct fetch *x);
/* Marks the data as corrupt, so that the next request for the blob starts a new download. */
void fetch_mark_corrupt(struct fetch *x);

/* These return the blob's directory, file name and progress, all valid until fetch_end(). */
int fetch_dir(const struct fetch *x);
const char *fetch_file(const struct fetch *x);
struct blob_arrival fetch_arrival(struct fetch *x);

enum fetch_state { FETCH_WAITING, FETCH_RUNNING, FETCH_PAUSED, FETCH_DONE, FETCH_FAILED };
struct fetch_view {
	enum fetch_state state;
	uint64_t have, size;
};
/* Returns the current state of the download. */
struct fetch_view fetch_poll(const struct fetch *x);
