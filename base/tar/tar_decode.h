/*
 * Decoding the parts of a member's header, for tar_reader.c.
 *
 * Functions that return a string return NULL on success, and otherwise say what is wrong.
 */
#pragma once

#include <stdbool.h>

#include "base/tar/tar.h"

/* ---- Header blocks (tar_decode.c) ---- */

/* The strings that a member borrows from its header block. */
struct tar_texts {
	char name[sizeof(struct ustar)], link[sizeof(struct ustar)];
};

bool tar_block_is_zero(const struct ustar *h);
/* Returns whether the block has a valid checksum. */
bool tar_block_is_header(const struct ustar *h);
/* Parses an octal or base-256 field. */
bool tar_field_number(const char *field, size_t size, int64_t *ret);
/* Parses exactly `n` characters as a decimal number with an optional sign. */
bool tar_decimal(const char *text, size_t n, int64_t *ret);
/* Decodes a header block. The member's type is the header's flag, which may be any byte. */
const char *tar_header_decode(const struct ustar *h, struct tar_texts *texts,
			      struct tar_member *ret);

/* ---- Maps of sparse files (tar_sparse.c) ---- */

/* A range of a sparse file whose content is in the archive. */
struct tar_extent {
	int64_t offset, size;
};

struct tar_sparse {
	struct buf extents; /* struct tar_extent, added one number at a time */
	/* These two are the state of tar_sparse_add_lines(). */
	struct buf line;
	int64_t lines_left; /* -1 before the line with the number of extents */
};

void tar_sparse_init(struct tar_sparse *s);
void tar_sparse_done(struct tar_sparse *s);
void tar_sparse_reset(struct tar_sparse *s);
/* Adds the extents of a header of type 'S', and sets the file's size. */
const char *tar_sparse_add_header(struct tar_sparse *s, const struct ustar *h, int64_t *ret_size,
				  bool *ret_more);
/* Adds the extents of a block that follows such a header. */
const char *tar_sparse_add_block(struct tar_sparse *s, const char *block, bool *ret_more);
/* Adds numbers that are separated by commas (pax formats 0.0 and 0.1). */
const char *tar_sparse_add_list(struct tar_sparse *s, const char *text);
/* Adds a block of the map that precedes the content (pax format 1.0). */
const char *tar_sparse_add_lines(struct tar_sparse *s, const char *block, bool *ret_more);
/* Checks that the extents are in order, lie within `size` bytes, and add up to `stored` bytes. */
const char *tar_sparse_check(const struct tar_sparse *s, int64_t size, uint64_t stored);

/* ---- Extended headers (tar_pax.c) ---- */

enum tar_pax_key {
	PAX_PATH,
	PAX_LINKPATH,
	PAX_SIZE,
	PAX_UID,
	PAX_GID,
	PAX_MTIME,
	PAX_COMMENT,
	PAX_SPARSE_MAJOR,
	PAX_SPARSE_MINOR,
	PAX_SPARSE_NAME,
	PAX_SPARSE_SIZE,
	PAX_SPARSE_REALSIZE,
	PAX_SPARSE_MAP,
	PAX_KEYS,
};

struct tar_pax {
	struct buf text;              /* the records, which everything else points into */
	struct buf xattrs;            /* struct file_xattr */
	const char *values[PAX_KEYS]; /* NULL if absent or empty */
};

enum tar_pax_sparse { PAX_NOT_SPARSE, PAX_MAP_IN_HEADER, PAX_MAP_IN_CONTENT };

void tar_pax_init(struct tar_pax *pax);
void tar_pax_done(struct tar_pax *pax);
void tar_pax_reset(struct tar_pax *pax);
/* Splits `pax->text` into records. Extents that have records of their own are added to `sparse`. */
const char *tar_pax_parse(struct tar_pax *pax, struct tar_sparse *sparse);
/* Overrides the member's fields. The member then borrows from `pax`. */
const char *tar_pax_apply(const struct tar_pax *pax, struct tar_member *m);
/* Finds out whether the member is sparse. If so, sets its real name and size. */
const char *tar_pax_apply_sparse(const struct tar_pax *pax, struct tar_sparse *sparse,
				 struct tar_member *m, enum tar_pax_sparse *ret);
