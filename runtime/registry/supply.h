/*
 * Other hosts as the source of one pull, asked before the registry. The agent implements it
 * (agent/share); pulls and the fetcher call it, from several threads at once. Whatever it brings is
 * checked like a registry's bytes.
 */
#pragma once

#include "runtime/image/export/offer.h"
#include "runtime/registry/cancel.h"

enum supply_outcome {
	SUPPLY_GIVEN = 0,
	SUPPLY_REGISTRY, /* ask there, from now on */
	SUPPLY_RESOLVE,  /* find out there what the tag stands for, say so, and ask again */
};

/* Which bytes are wanted, and who takes them. An error of take() ends the call that asks. */
struct supply_part {
	const char *digest;
	size_t layer; /* its place in the image */
	int (*take)(void *arg, const void *p, size_t n);
	void *arg;
};

struct supply {
	/* Both wait for their turn, and return an outcome or -errno. The offer is proved. */
	int (*offer)(struct supply *s, struct cancel *cancel, struct image_offer *ret,
		     struct err *e);
	int (*blob)(struct supply *s, const struct supply_part *part, struct cancel *cancel,
		    struct err *e);
	/* After SUPPLY_RESOLVE. NULL: the registry does not know the tag, or does not answer. */
	void (*resolved)(struct supply *s, const char *digest);
	/* The layers of this image are on their way, and may be passed on. */
	void (*begun)(struct supply *s, const struct image_offer *o, bool at_registry);
	/* That blob was damaged: who sent it is not asked again. False if no host did. */
	bool (*blame)(struct supply *s, const char *digest, const struct err *why);
	/* A blob that others have joined is fetched on after its pull has ended. Neither blocks. */
	void (*hold)(struct supply *s);
	void (*release)(struct supply *s);
};
