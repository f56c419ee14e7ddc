/*
 * Decoding header blocks in the V7, ustar, star and GNU formats. See tar_decode.h.
 */
#include "base/tar/tar_decode.h"

#include <stdio.h>
#include <string.h>
#include <sys/sysmacros.h>

#define STAR_PREFIX 131 /* star keeps two times in the rest of the prefix field */
#define TIME_FIELD 12

#define NUMBER(field, ret) tar_field_number((field), sizeof(field), (ret))

bool tar_block_is_zero(const struct ustar *h)
{
	static const struct ustar zeros;

	return memcmp(h, &zeros, sizeof zeros) == 0;
}

bool tar_block_is_header(const struct ustar *h)
{
	const unsigned char *bytes = (const unsigned char *)h;
	int64_t stated, sum = (int64_t)tar_checksum(h);

	if (!NUMBER(h->checksum, &stated))
		return false;
	if (stated == sum)
		return true;
	/* Some old writers added the bytes as signed numbers. */
	for (size_t i = 0; i < sizeof *h; i++)
		sum -= bytes[i] & 0x80 ? 256 : 0;
	return stated == sum;
}

/* Parses a big-endian number in two's complement. The first bit only marks the encoding. */
static bool base256(const unsigned char *field, size_t size, int64_t *ret)
{
	int64_t value = (field[0] & 0x3f) - (field[0] & 0x40);

	for (size_t i = 1; i < size; i++) {
		if (__builtin_mul_overflow(value, 256, &value))
			return false;
		value += field[i];
	}
	*ret = value;
	return true;
}

bool tar_field_number(const char *field, size_t size, int64_t *ret)
{
	int64_t value = 0;
	size_t i = 0;

	if (*field & 0x80)
		return base256((const unsigned char *)field, size, ret);
	while (i < size && (field[i] == ' ' || !field[i]))
		i++;
	for (; i < size && field[i] >= '0' && field[i] <= '7'; i++)
		value = value * 8 + (field[i] - '0');
	while (i < size && field[i] == ' ')
		i++;
	*ret = value;
	return i == size || !field[i];
}

bool tar_decimal(const char *text, size_t n, int64_t *ret)
{
	size_t i = n > 0 && (*text == '-' || *text == '+');
	int64_t value = 0;

	if (i == n)
		return false;
	for (; i < n; i++) {
		int digit = text[i] - '0';

		if (digit < 0 || digit > 9 || __builtin_mul_overflow(value, 10, &value) ||
		    __builtin_add_overflow(value, *text == '-' ? -digit : digit, &value))
			return false;
	}
	*ret = value;
	return true;
}

/*
 * A GNU header has two times in place of the prefix. Go before 1.8 wrote a prefix there
 * nevertheless, and so did the Docker versions that were built with it.
 */
static bool gnu_has_prefix(const struct ustar *h)
{
	int64_t ignored;

	for (size_t i = 0; i < sizeof h->prefix && h->prefix[i]; i++)
		if (h->prefix[i] & 0x80)
			return false;
	return !tar_field_number(h->prefix, TIME_FIELD, &ignored) ||
	       !tar_field_number(h->prefix + TIME_FIELD, TIME_FIELD, &ignored);
}

const char *tar_header_decode(const struct ustar *h, struct tar_texts *texts,
			      struct tar_member *ret)
{
	bool ustar = memcmp(h->magic, "ustar", sizeof h->magic) == 0;
	bool gnu = memcmp(h->magic, "ustar ", sizeof h->magic) == 0 &&
		   memcmp(h->version, " ", sizeof h->version) == 0;
	bool star = ustar && memcmp(h->unused + sizeof h->unused - 4, "tar", 4) == 0;
	bool prefixed = *h->prefix && (ustar || (gnu && gnu_has_prefix(h)));
	bool device = (ustar || gnu) && (h->type == TAR_CHAR_DEVICE || h->type == TAR_BLOCK_DEVICE);
	int prefix_max = star ? STAR_PREFIX : (int)sizeof h->prefix;
	int64_t mode, mtime, major_no = 0, minor_no = 0;

	*ret = (struct tar_member){
		.name = texts->name, .link = texts->link, .type = (enum tar_type)h->type};
	if (!NUMBER(h->mode, &mode) || !NUMBER(h->uid, &ret->uid) || !NUMBER(h->gid, &ret->gid) ||
	    !NUMBER(h->size, &ret->size) || !NUMBER(h->mtime, &mtime) ||
	    (device && (!NUMBER(h->major, &major_no) || !NUMBER(h->minor, &minor_no))))
		return "a header has an invalid number";
	(void)snprintf(texts->name, sizeof texts->name, "%.*s%s%.*s", prefixed ? prefix_max : 0,
		       h->prefix, prefixed ? "/" : "", (int)sizeof h->name, h->name);
	(void)snprintf(texts->link, sizeof texts->link, "%.*s", (int)sizeof h->link, h->link);
	ret->mode = (mode_t)mode & 07777;
	ret->mtime.tv_sec = mtime;
	/* Linux has 12 and 20 bits for these. Docker drops the others too. */
	ret->device = makedev((unsigned)major_no & 0xfff, (unsigned)minor_no & 0xfffff);
	return NULL;
}
