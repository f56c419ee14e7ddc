/*
 * The decoder for gzip (RFC 1952). See decoder.h.
 *
 * isa-l inflates about twice as fast as zlib, and verifies each member's trailer. The headers are
 * parsed here, because isa-l loses its place in one that is split between two calls.
 */
#include <isa-l/igzip_lib.h>

#include "base/mem.h"
#include "runtime/image/layer/decoder.h"

#define FIXED_BYTES 10
#define FLAGS_AT 3
#define FLAG_HEADER_CRC 0x02
#define FLAG_EXTRA 0x04
#define FLAG_NAME 0x08
#define FLAG_COMMENT 0x10

/* The parts of a member, in order. */
enum gzip_part {
	GZIP_FIXED,
	GZIP_EXTRA_SIZE,
	GZIP_EXTRA,
	GZIP_NAME,
	GZIP_COMMENT,
	GZIP_HEADER_CRC,
	GZIP_DATA,
	GZIP_GARBAGE, /* what follows the last member, which is ignored as gzip does */
};

struct gzip {
	enum gzip_part part;
	size_t at; /* bytes of the part that are consumed */
	uint8_t flags;
	size_t extra_size;
	struct inflate_state inflate;
};

static void *gzip_create(void)
{
	return xcalloc(1, sizeof(struct gzip));
}

static bool gzip_has_part(const struct gzip *g)
{
	switch (g->part) {
	case GZIP_EXTRA_SIZE:
		return g->flags & FLAG_EXTRA;
	case GZIP_EXTRA:
		return g->extra_size > 0;
	case GZIP_NAME:
		return g->flags & FLAG_NAME;
	case GZIP_COMMENT:
		return g->flags & FLAG_COMMENT;
	case GZIP_HEADER_CRC:
		return g->flags & FLAG_HEADER_CRC;
	default:
		return true;
	}
}

/* Consumes one byte of a header. Returns whether it is the last of its part. */
static bool gzip_header_byte(struct gzip *g, uint8_t byte)
{
	static const uint8_t magic[] = {0x1f, 0x8b, 0x08};
	size_t at = g->at++;

	switch (g->part) {
	case GZIP_FIXED:
		if (at < sizeof magic && byte != magic[at])
			g->part = GZIP_GARBAGE;
		if (at == FLAGS_AT)
			g->flags = byte;
		g->extra_size = 0;
		return g->at == FIXED_BYTES;
	case GZIP_EXTRA_SIZE:
		g->extra_size |= (size_t)byte << (8 * at);
		return g->at == 2;
	case GZIP_EXTRA:
		return g->at == g->extra_size;
	case GZIP_HEADER_CRC:
		return g->at == 2;
	default:
		return byte == '\0';
	}
}

static void gzip_header(struct gzip *g, struct decoding *d)
{
	for (; d->in_n > 0 && g->part < GZIP_DATA; decoding_advance(d, d->in_n - 1)) {
		if (!gzip_header_byte(g, *d->in))
			continue;
		g->at = 0;
		do
			g->part++;
		while (!gzip_has_part(g));
	}
	if (g->part == GZIP_DATA) {
		isal_inflate_init(&g->inflate);
		g->inflate.crc_flag = ISAL_GZIP_NO_HDR_VER;
	} else if (g->part == GZIP_GARBAGE) {
		decoding_advance(d, 0);
	}
	d->within = g->part != GZIP_GARBAGE;
}

static int gzip_run(void *state, struct decoding *d, struct err *e)
{
	struct gzip *g = state;
	struct inflate_state *s = &g->inflate;
	int rc;

	if (g->part != GZIP_DATA) {
		gzip_header(g, d);
		return 0;
	}
	s->next_in = d->in;
	s->avail_in = (uint32_t)d->in_n;
	s->next_out = d->out;
	s->avail_out = (uint32_t)d->out_max;
	rc = isal_inflate(s);
	d->out_n = d->out_max - s->avail_out;
	if (rc < 0)
		return decoder_corrupt(rc == ISAL_INCORRECT_CHECKSUM ? "gzip checksum mismatch"
								     : "invalid gzip stream",
				       e);
	decoding_advance(d, s->avail_in);
	d->within = s->block_state != ISAL_BLOCK_FINISH;
	if (!d->within)
		g->part = GZIP_FIXED;
	return 0;
}

const struct decoder decoder_gzip = {gzip_create, gzip_run, free};
