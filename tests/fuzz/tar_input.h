/*
 * Helps fuzzers to get past the checksums and offsets of the tar format.
 */
#pragma once

#include <stdio.h>
#include <string.h>

#include "base/buf.h"
#include "base/tar/tar.h"

#define TAR_INPUT_MAX (16u << 20)

/* Copies an archive, and corrects the checksum of each block that has ustar's magic number. */
static inline void tar_input_repair(const uint8_t *data, size_t size, struct buf *ret)
{
	(void)buf_add(ret, data, size);
	for (size_t at = 0; at + TAR_BLOCK <= ret->len; at += TAR_BLOCK) {
		struct ustar *h = (struct ustar *)(ret->p + at);

		if (memcmp(h->magic, "ustar", strlen("ustar")) == 0)
			snprintf(h->checksum, sizeof h->checksum, "%06o",
				 (unsigned)tar_checksum(h));
	}
}

/* Appends a member. `text` is the content of a file, or the target of a link. */
static inline void tar_input_add(struct buf *to, struct tar_member m, const char *text)
{
	size_t size = m.type == TAR_FILE ? strlen(text) : 0;

	m.size = (int64_t)size;
	m.link = m.type == TAR_HARDLINK || m.type == TAR_SYMLINK ? text : NULL;
	(void)tar_header_write(&m, to);
	(void)buf_add(to, text, size);
	(void)tar_zeros_write(tar_padding(size), to);
}
