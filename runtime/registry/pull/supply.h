/*
 * The interface through which a pull gets an image from other nodes.
 *
 * A supply is tried before the registry. agent/share implements it; pulls and the fetcher call it
 * from several threads at once. Its data is verified like data from a registry.
 */
#pragma once

#include "runtime/image/export/offer.h"
#include "base/cancel.h"

enum supply_outcome {
	SUPPLY_GIVEN = 0,
	SUPPLY_REGISTRY, /* use the registry from now on */
	SUPPLY_RESOLVE,  /* resolve the tag at the registry, call resolved(), and call again */
};

/* A requested blob and the callback that receives it. An error from take() aborts the transfer. */
struct supply_part {
	const char *digest;
	size_t layer; /* the blob's index in the image */
	int (*take)(void *arg, const void *p, size_t n);
	void *arg;
};

struct supply {
	/*
	 * These two block, and return an enum supply_outcome or -errno. offer() returns only offers
	 * that it has verified.
	 */
	int (*offer)(struct supply *s, struct cancel *cancel, struct image_offer *ret,
		     struct err *e);
	int (*blob)(struct supply *s, const struct supply_part *part, struct cancel *cancel,
		    struct err *e);
	/*
	 * Answers SUPPLY_RESOLVE. `digest` is NULL if the registry lacks the tag or is unreachable.
	 */
	void (*resolved)(struct supply *s, const char *digest);
	/* Reports that the layers are being downloaded, so that other nodes can be served too. */
	void (*begun)(struct supply *s, const struct image_offer *o, bool at_registry);
	/*
	 * Reports a corrupt blob, so that its sender is not used again. Returns false if no node
	 * sent it.
	 */
	bool (*report_corrupt)(struct supply *s, const char *digest, const struct err *why);
	/*
	 * Reference counting, because a download that other pulls have joined outlives the pull
	 * that started it. Neither call blocks.
	 */
	void (*hold)(struct supply *s);
	void (*release)(struct supply *s);
};
