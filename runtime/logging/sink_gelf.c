/*
 * The gelf driver: the Graylog Extended Log Format, version 1.1.
 *
 * A message is a JSON object. Over TCP it ends with a NUL. Over UDP it is compressed, and split
 * into chunks if it does not fit into one datagram.
 */
#define ZLIB_CONST
#include <inttypes.h>
#include <string.h>
#include <zlib.h>

#include "base/clock.h"
#include "base/id.h"
#include "base/limits/logging.h"
#include "runtime/container/shim/json_log.h"
#include "runtime/logging/sink.h"

#define DATAGRAM 1420 /* bytes; fits into the usual MTU */
#define GZIP_WINDOW (MAX_WBITS + 16)
#define MEMORY_LEVEL 8

struct gelf_chunk {
	uint8_t magic[2], id[8], number, count;
	char data[DATAGRAM - 12];
};

static struct {
	char *fields; /* a JSON object with those that all messages share */
	bool compresses;
	z_stream deflater;
	struct buf plain; /* the message before compression */
} gelf_state;

static void gelf_init(const struct receiver *r)
{
	const struct shim_forward_config *c = r->config;
	const char *type = c->compression ? c->compression : "gzip";
	json_t *fields = json_object();

	sink_field_set(fields, "version", "1.1");
	sink_field_set(fields, "host", sink_hostname());
	sink_field_set(fields, "_container_id", c->id);
	sink_field_set(fields, "_container_name", c->name);
	sink_field_set(fields, "_image_id", c->image_id);
	sink_field_set(fields, "_image_name", c->image_name);
	sink_field_set(fields, "_command", c->command);
	sink_field_set(fields, "_tag", c->tag);
	sink_field_set(fields, "_created", c->created);
	for (size_t i = 0; i < c->attributes.n; i++) {
		const struct spec_pair *a = &c->attributes.v[i];
		auto_free char *key = xasprintf("%s%s", a->key[0] == '_' ? "" : "_", a->key);

		sink_field_set(fields, key, a->value);
	}
	gelf_state.fields = json_dumps(fields, JSON_COMPACT);
	json_decref(fields);
	buf_init(&gelf_state.plain, LIMIT_SPEC_JSON);
	gelf_state.compresses = r->udp && strcmp(type, "none") != 0;
	if (!gelf_state.fields || (gelf_state.compresses &&
				   deflateInit2(&gelf_state.deflater, (int)c->level, Z_DEFLATED,
						strcmp(type, "gzip") == 0 ? GZIP_WINDOW : MAX_WBITS,
						MEMORY_LEVEL, Z_DEFAULT_STRATEGY) != Z_OK))
		abort(); /* out of memory */
}

static void gelf_add_json(struct buf *out, const struct log_message *m, const char *text)
{
	int64_t ms = m->time_ns / NS_PER_MS;

	(void)buf_adds(out, "{\"short_message\":\"");
	json_log_escape(out, text, m->len);
	(void)buf_addf(out, "\",\"timestamp\":%" PRId64 ".%03d,\"level\":%d,", ms / 1000,
		       (int)(ms % 1000), sink_severity(m));
	(void)buf_adds(out, gelf_state.fields + 1);
}

static void gelf_encode(const struct receiver *r, const struct log_message *m, const char *text,
			struct buf *out)
{
	z_stream *z = &gelf_state.deflater;
	struct buf *plain = &gelf_state.plain;

	if (!gelf_state.compresses) {
		gelf_add_json(out, m, text);
		if (!r->udp)
			(void)buf_addc(out, '\0');
		return;
	}
	buf_reset(plain);
	gelf_add_json(plain, m, text);
	(void)deflateReset(z);
	z->avail_out = (unsigned int)deflateBound(z, plain->len);
	out->failed = plain->failed;
	if (buf_reserve(out, z->avail_out) < 0)
		return;
	z->next_in = (const Bytef *)plain->p;
	z->avail_in = (unsigned int)plain->len;
	z->next_out = (Bytef *)out->p;
	out->failed = deflate(z, Z_FINISH) != Z_STREAM_END;
	out->len = z->total_out;
}

static int gelf_send(struct receiver *r, const void *p, size_t n, struct err *e)
{
	struct gelf_chunk chunk;
	size_t count = (n + sizeof chunk.data - 1) / sizeof chunk.data;
	int rc = 0;

	if (!r->udp || n <= DATAGRAM)
		return receiver_write(r, p, n, e);
	if (count > LIMIT_GELF_CHUNKS)
		return err_set(e, -EMSGSIZE,
			       "a message needs more than %d datagrams; use compression or TCP",
			       LIMIT_GELF_CHUNKS);
	chunk = (struct gelf_chunk){.magic = {0x1e, 0x0f}, .count = (uint8_t)count};
	random_bytes(chunk.id, sizeof chunk.id);
	for (size_t at = 0; rc == 0 && at < n; at += sizeof chunk.data, chunk.number++) {
		size_t size = MIN_OF(n - at, sizeof chunk.data);

		memcpy(chunk.data, (const char *)p + at, size);
		rc = receiver_write(r, &chunk, offsetof(struct gelf_chunk, data) + size, e);
	}
	return rc;
}

const struct log_sink sink_gelf = {
	.name = "gelf",
	.skips_empty = true,
	.init = gelf_init,
	.encode = gelf_encode,
	.send = gelf_send,
};
