/*
 * Decoding the maps of sparse files. See tar_decode.h, and "Storing Sparse Files" in the manual of
 * GNU tar.
 */
#include <string.h>

#include "base/limits/tar.h"
#include "base/tar/tar_decode.h"

#define FIELD ((size_t)12) /* bytes of a number in the old GNU format */
#define HEADER_MAP 386     /* offsets in a header of type 'S' */
#define HEADER_SIZE 483
#define HEADER_EXTENTS 4
#define BLOCK_EXTENTS 21
#define LINE_MAX_BYTES 64

static const char invalid[] = "a sparse file has an invalid map";

void tar_sparse_init(struct tar_sparse *s)
{
	buf_init(&s->extents, LIMIT_TAR_EXTENTS * sizeof(struct tar_extent));
	buf_init(&s->line, LINE_MAX_BYTES);
	s->lines_left = -1;
}

void tar_sparse_done(struct tar_sparse *s)
{
	buf_done(&s->extents);
	buf_done(&s->line);
}

void tar_sparse_reset(struct tar_sparse *s)
{
	buf_reset(&s->extents);
	buf_reset(&s->line);
	s->lines_left = -1;
}

static const char *sparse_add(struct tar_sparse *s, int64_t number)
{
	if (number < 0)
		return invalid;
	return buf_add(&s->extents, &number, sizeof number) < 0
		       ? "a sparse file has too many extents"
		       : NULL;
}

/* Adds up to `n` extents. They are followed by a byte that announces another block of them. */
static const char *sparse_add_fields(struct tar_sparse *s, const char *fields, size_t n,
				     bool *ret_more)
{
	const char *why = NULL;
	int64_t number;

	for (size_t i = 0; !why && i < 2 * n && (i % 2 || fields[i * FIELD]); i++)
		why = tar_field_number(fields + i * FIELD, FIELD, &number) ? sparse_add(s, number)
									   : invalid;
	*ret_more = fields[2 * n * FIELD] != 0;
	return why;
}

const char *tar_sparse_add_header(struct tar_sparse *s, const struct ustar *h, int64_t *ret_size,
				  bool *ret_more)
{
	const char *block = (const char *)h;

	if (!tar_field_number(block + HEADER_SIZE, FIELD, ret_size))
		return invalid;
	return sparse_add_fields(s, block + HEADER_MAP, HEADER_EXTENTS, ret_more);
}

const char *tar_sparse_add_block(struct tar_sparse *s, const char *block, bool *ret_more)
{
	/* An empty block must not announce another, or their number would have no limit. */
	const char *why = sparse_add_fields(s, block, BLOCK_EXTENTS, ret_more);

	return !why && *ret_more && !*block ? invalid : why;
}

const char *tar_sparse_add_list(struct tar_sparse *s, const char *text)
{
	for (;;) {
		size_t n = strcspn(text, ",");
		int64_t number;
		const char *why = tar_decimal(text, n, &number) ? sparse_add(s, number) : invalid;

		if (why || !text[n])
			return why;
		text += n + 1;
	}
}

static const char *sparse_line_end(struct tar_sparse *s)
{
	int64_t number;

	if (!tar_decimal(buf_text(&s->line), s->line.len, &number))
		return invalid;
	buf_reset(&s->line);
	if (s->lines_left > 0) {
		s->lines_left--;
		return sparse_add(s, number);
	}
	return number < 0 || __builtin_mul_overflow(number, 2, &s->lines_left) ? invalid : NULL;
}

const char *tar_sparse_add_lines(struct tar_sparse *s, const char *block, bool *ret_more)
{
	const char *why = NULL;

	for (size_t i = 0; !why && s->lines_left != 0 && i < TAR_BLOCK; i++) {
		if (block[i] == '\n')
			why = sparse_line_end(s);
		else if (buf_addc(&s->line, block[i]) < 0)
			why = invalid;
	}
	*ret_more = s->lines_left != 0;
	return why;
}

const char *tar_sparse_check(const struct tar_sparse *s, int64_t size, uint64_t stored)
{
	const struct tar_extent *extents = (const struct tar_extent *)s->extents.p;
	int64_t end = 0, sum = 0;

	if (size < 0 || s->extents.len % sizeof *extents)
		return invalid;
	for (size_t i = 0; i < s->extents.len / sizeof *extents; i++) {
		if (extents[i].offset < end || extents[i].size > size - extents[i].offset)
			return invalid;
		end = extents[i].offset + extents[i].size;
		sum += extents[i].size;
	}
	return (uint64_t)sum == stored ? NULL : "a sparse file's content does not match its map";
}
