/*
 * Pulling an image into the store.
 *
 * A pull resolves the manifest, downloads the layers in parallel, unpacks each as it arrives, and
 * publishes the image once it is complete. pull_run() blocks, so the agent gives it a thread of its
 * own.
 */
#pragma once

#include "runtime/image/format/oci_document.h"
#include "runtime/image/store/store.h"
#include "runtime/registry/pull/fetch.h"

struct pull;

struct pull_options {
	const char *platform; /* such as "linux/arm64"; NULL for the host's */
	const struct registry_login *login;
	bool all_tags;
	bool native;   /* without `platform`, prefer the highest variant that the CPU supports */
	bool for_task; /* the image may be garbage-collected (store_task.h) */
	bool shared;   /* a task's image, which may come from other nodes */
};

/* Creates a pull, copying `ref` and `options`. Returns -EINVAL for an invalid reference. */
int pull_new(struct image_store *store, struct registry *registry, struct fetcher *fetcher,
	     const char *ref, const struct pull_options *options, struct pull **ret, struct err *e);
void pull_free(struct pull *p);
/* Sets a source to try before the registry, or NULL. It must live until pull_run() returns. */
void pull_supply(struct pull *p, struct supply *supply);

/*
 * Runs the pull. An image that fails leaves nothing behind in the store.
 *
 * Errors: -ENOENT (no such image, or none for the platform), -EACCES, -EINVAL (not an image),
 * -EBADMSG (corrupt data), -ENOSPC, -ECANCELED, or a connection error.
 */
int pull_run(struct pull *p, struct err *e);
/* Makes a running call return soon. Any thread may call this. */
void pull_cancel(struct pull *p);

/* The progress of one layer. */
enum pull_phase {
	PULL_PENDING,
	PULL_WAITING, /* for a free download thread */
	PULL_DOWNLOADING,
	PULL_RETRYING,
	PULL_DOWNLOADED,
	PULL_EXTRACTING,
	PULL_DONE,
	PULL_EXISTS,
};
struct pull_layer {
	char id[13]; /* a prefix of the blob's digest */
	enum pull_phase phase;
	uint64_t done, total; /* bytes, within the current phase */
};
struct pull_view {
	unsigned image; /* the number of the current image, from 1 (for `all_tags`) */
	bool known;     /* `layers` is known; it is empty if the image is up to date */
	char *tag;      /* tag or digest */
	const char *repository;
	struct pull_layer *layers;
	size_t n;
};
/* Reports progress. Any thread may call this, during or after pull_run(). */
void pull_poll(struct pull *p, struct pull_view *ret);
void pull_view_done(struct pull_view *v);

/* The result for one tag. */
struct pull_result {
	char *name;    /* in familiar form, with its tag or digest */
	char *tag;     /* as in pull_view */
	char *digest;  /* of the manifest or index that the name resolved to */
	char *id;      /* the image ID */
	bool newer;    /* the name was new, or referred to another image before */
	char *warning; /* set if the image is not for the requested platform */
};
/* Returns the results once pull_run() has returned. They are valid until pull_free(). */
const struct pull_result *pull_results(const struct pull *p, size_t *ret_n);

/* ---- Parts of a pull, for the builder, which publishes no image. Errors as for pull_run(). ----
 */

/*
 * Fetches the image's metadata, and sets `digest` to what the name resolves to. If `digest` already
 * has that value, this returns 1 and fetches nothing else. Free `ret` with table_done().
 */
int pull_resolve(struct pull *p, char digest[DIGEST_TEXT_LEN + 1], struct image_offer *ret,
		 struct err *e);
/*
 * Fetches the index or manifest that the name refers to, which need not be an image's. A manifest's
 * configuration is returned in `*ret_config`. The caller frees both.
 */
int pull_document(struct pull *p, struct oci_document *ret, char **ret_config, struct err *e);

/* A chain of layers, bottom first. */
struct pull_chain {
	const struct strs *diff_ids;
	const struct offer_blob *blobs; /* one for each diff ID */
	/* Called with the top layer's chain ID, or "". The layers are pinned only until it returns.
	 */
	int (*keep)(void *arg, const char *chain, struct err *e);
	void *arg;
};
/* Downloads and unpacks those layers that the store lacks. */
int pull_layers(struct pull *p, const struct pull_chain *chain, struct err *e);
