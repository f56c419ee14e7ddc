/*
 * Pulling an image from its registry into the store: which manifest it is, layers side by side,
 * each unpacked as it arrives, and the image once all of it is there. Blocks; made for a thread of
 * its own. Called by the agent.
 */
#pragma once

#include "runtime/image/store/store.h"
#include "runtime/registry/fetch.h"

struct pull;

struct pull_options {
	const char *platform; /* "linux/arm64"; NULL: this machine's */
	const struct registry_login *login;
	bool all_tags;
	bool shared; /* a task's image, for which the engine gives the pull a supply */
};

/* -EINVAL for what is no reference. All that is given is copied. */
int pull_new(struct image_store *store, struct registry *registry, struct fetcher *fetcher,
	     const char *ref, const struct pull_options *options, struct pull **ret, struct err *e);
void pull_free(struct pull *p);
/* Other hosts to be asked first, or NULL. It has to live until pull_run() returns. */
void pull_supply(struct pull *p, struct supply *supply);

/*
 * 0, or: -ENOENT no such image, or none for the platform; -EACCES; -EINVAL what is no image;
 * -EBADMSG damaged; -ENOSPC; -ECANCELED; or why the registry cannot be reached. Nothing is left of
 * an image that did not come whole.
 */
int pull_run(struct pull *p, struct err *e);
/* From any thread: pull_run() returns soon. */
void pull_cancel(struct pull *p);

/* From any thread, while it runs and after: how far it is. */
enum pull_phase {
	PULL_PENDING,
	PULL_WAITING, /* for its turn */
	PULL_DOWNLOADING,
	PULL_RETRYING,
	PULL_DOWNLOADED,
	PULL_EXTRACTING,
	PULL_DONE,
	PULL_EXISTS,
};
struct pull_layer {
	char id[13]; /* the start of its blob's digest */
	enum pull_phase phase;
	uint64_t done, total; /* bytes of the phase */
};
struct pull_view {
	unsigned image; /* counts the images of a pull of all tags, from 1 */
	bool known;     /* which layers it has; none for one that is here */
	char *tag;      /* or digest; free() */
	const char *repository;
	struct pull_layer *layers;
	size_t n;
};
void pull_poll(struct pull *p, struct pull_view *ret);
void pull_view_done(struct pull_view *v);

/* What has come, one for each tag; valid until pull_free(), once pull_run() has returned. */
struct pull_result {
	char *name;    /* familiar, with its tag or digest */
	char *tag;     /* as in pull_view */
	char *digest;  /* of the manifest or index that the registry has under that name */
	char *id;      /* of the image */
	bool newer;    /* than what was here */
	char *warning; /* NULL; it is for another platform than was asked for */
};
const struct pull_result *pull_results(const struct pull *p, size_t *ret_n);
