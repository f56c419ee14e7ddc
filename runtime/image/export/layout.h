/*
 * Writing an outgoing item as a tar of an OCI layout, for the outputs of a build.
 *
 * Unlike in `docker save`, the layers are encoded as for a push, so the digests are those that a
 * registry would get. All times in the tar are 0. The call blocks until everything is written.
 */
#pragma once

#include "runtime/image/export/document.h"

struct layout_options {
	const struct strs *names;         /* full references with tags */
	const struct strmap *annotations; /* for the item's entries in index.json */
	bool docker;                      /* add manifest.json; the item must have one image */
	struct cancel *cancel;
	int (*write)(void *arg, const void *p, size_t n, struct err *e);
	void *arg;
};

/* Writes the only item of `o`. Call documents_done() on `ret` even after an error. */
int layout_write(struct outgoing *o, const struct layout_options *options, struct documents *ret,
		 struct err *e);
