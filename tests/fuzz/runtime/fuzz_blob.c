/*
 * Fuzzes the decompression of blobs.
 *
 * If a blob can be decompressed, the result must be the same however the input is split.
 *
 * Input: Compressed layers and archives
 * Runs in: `shoal-unpack`, without privileges or files
 * Covers: runtime/image/layer/decoder.c runtime/image/layer/decoder_gzip.c
 * Covers: runtime/image/layer/blob.c:blob_fill,blob_open,blob_decode,blob_next
 */
#include <assert.h>
#include <string.h>

#include "runtime/image/format/digest.h"
#include "runtime/image/layer/blob.h"

#define OUTPUT_MAX (4u << 20)

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

struct input {
	const uint8_t *p;
	size_t n, step;
};

static ssize_t input_read(void *arg, void *p, size_t max, struct err *e)
{
	struct input *in = arg;
	size_t n = MIN_OF(MIN_OF(in->n, in->step), max);

	if (n > 0)
		memcpy(p, in->p, n);
	in->p += n;
	in->n -= n;
	return (ssize_t)n;
}

/* Returns whether the whole blob was decompressed. */
static bool read_in_steps(struct input in, char ret[DIGEST_TEXT_LEN + 1])
{
	auto_digest *digest = digest_new();
	auto_blob *blob = NULL;
	size_t total = 0;
	const void *p;
	ssize_t n = blob_open(&(struct blob_source){.read = input_read, .arg = &in}, &blob, NULL);

	while (n >= 0 && (n = blob_next(blob, &p, NULL)) > 0 && (total += (size_t)n) < OUTPUT_MAX)
		digest_add(digest, p, (size_t)n);
	digest_end(digest, ret);
	return n == 0;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	static const size_t steps[] = {1, 3, 11, 509};
	char whole[DIGEST_TEXT_LEN + 1], split[DIGEST_TEXT_LEN + 1];
	bool valid = read_in_steps((struct input){data, size, size}, whole);

	for (size_t i = 0; i < ARRAY_LEN(steps); i++) {
		bool also = read_in_steps((struct input){data, size, steps[i]}, split);

		assert(!valid || (also && strcmp(whole, split) == 0));
	}
	return 0;
}
