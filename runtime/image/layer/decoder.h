/*
 * The decompressors of blob.c, behind one interface.
 *
 * A blob may consist of several concatenated streams, which gzip calls members and zstd frames. A
 * decoder reads all of them, and its input may be split at any byte.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/err.h"
#include "base/tar/tar_detect.h"

struct decoding {
	uint8_t *in; /* the unconsumed input; empty only at its end */
	size_t in_n;
	uint8_t *out;
	size_t out_max, out_n;
	bool within; /* the input must not end here */
};

struct decoder {
	void *(*create)(void);
	/*
	 * Consumes input or fills `out`, or both, and updates `within`. Returns 0 or an error as
	 * for blob_next(). Output is counted in `out_n`, even after an error.
	 */
	int (*run)(void *state, struct decoding *d, struct err *e);
	void (*destroy)(void *state);
};

extern const struct decoder decoder_gzip, decoder_zstd, decoder_bzip2, decoder_xz;
/* Returns NULL for TAR_PLAIN. */
const struct decoder *decoder_of(enum tar_compression compression);

/* Sets and returns -EBADMSG. */
int decoder_corrupt(const char *why, struct err *e);
/* Records that all but `left` bytes of the input are consumed. */
void decoding_advance(struct decoding *d, size_t left);
