/*
 * Writing the manifests and indexes of outgoing images.
 *
 * Docker's media types are used, which even old registries accept, unless the style, an annotation
 * or a zstd layer requires OCI's. The same input always gives the same text.
 */
#pragma once

#include "runtime/image/export/outgoing.h"
#include "runtime/image/format/oci_document.h"

struct document {
	char *text;
	struct oci_descriptor descriptor; /* without platform and annotations */
};
void document_done(struct document *d);

/* Describes a copy of `text`. */
void document_set(struct document *d, const char *type, const char *text);
/* Writes the image's manifest, given one blob for each layer. Returns 0 or -EMSGSIZE. */
int document_manifest(const struct outgoing_image *image, const struct outgoing_blob *blobs,
		      struct document *ret, struct err *e);

/* The documents of one item. */
struct documents {
	LIST_OF(struct document) manifests; /* one for each image */
	struct document index;              /* zeroed if the item has none */
};
void documents_done(struct documents *d);
/* Adds the index, once all manifests are there, if the item's style asks for one. */
int documents_index(struct documents *d, const struct outgoing_item *item, struct err *e);
/* Returns the document that a tag refers to. */
const struct document *documents_top(const struct documents *d);
