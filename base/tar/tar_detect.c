/*
 * Recognising a tar archive and its compression. See tar_detect.h.
 */
#include "base/tar/tar_detect.h"

#include <string.h>

#include "base/tar/tar_decode.h"

#define HAS_AT(at, magic) \
	(n >= (at) + sizeof(magic) - 1 && !memcmp(b + (at), magic, sizeof(magic) - 1))

enum tar_compression tar_compression_of(const void *p, size_t n)
{
	const unsigned char *b = p;

	if (HAS_AT(0, "\x1f\x8b\x08"))
		return TAR_GZIP;
	/* A zstd stream may start with a skippable frame (RFC 8878, section 3.1.2). */
	if (HAS_AT(0, "\x28\xb5\x2f\xfd") || (HAS_AT(1, "\x2a\x4d\x18") && b[0] >> 4 == 5))
		return TAR_ZSTD;
	/* "BZh" could start a file name, so require the magic of a block or of the stream's end. */
	if (HAS_AT(0, "BZh") && (HAS_AT(4, "1AY&SY") || HAS_AT(4, "\x17\x72\x45\x38\x50\x90")))
		return TAR_BZIP2;
	return HAS_AT(0, "\3757zXZ\0") ? TAR_XZ : TAR_PLAIN;
}

bool tar_detect(const void *p, size_t n)
{
	return tar_compression_of(p, n) != TAR_PLAIN ||
	       (n >= TAR_BLOCK && (tar_block_is_zero(p) || tar_block_is_header(p)));
}
