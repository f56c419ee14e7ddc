/*
 * Writing matches into a destination root, with the rules of BuildKit's COPY.
 */
#pragma once

#include "builder/files/root.h"
#include "builder/files/select.h"

struct copy_options {
	int root;
	int upper;                /* the upper directory if `root` is an overlay; otherwise -1 */
	const char *dest;         /* as in plan_copy */
	struct files_owner owner; /* replaces the owners, and owns created parent directories */
	bool with_top;     /* the destination also gets the metadata of a matching directory */
	bool classic;      /* a directory is merged into a link's target, and replaced by a file */
	const char *chmod; /* a valid mode, or NULL */
	struct cancel *cancel;
};

/* Copies a file to the destination or into it, or the content of a directory into it. */
int copier_match(const struct copy_options *o, const struct files_match *m, struct err *e);
/* Writes a here-document as if it were a file of a context. */
int copier_document(const struct copy_options *o, const struct plan_file *file, struct err *e);
/* Extracts the match into the destination. Returns 1, 0 if it is not a tar archive, or -errno. */
int copier_unpack(const struct copy_options *o, const struct files_match *m, struct err *e);
