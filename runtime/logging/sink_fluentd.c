/*
 * The fluentd driver: the Message mode of Fluentd's Forward protocol, version 1.
 *
 * A message is the MessagePack array [tag, time, record, options]. If the options name a chunk, the
 * receiver acknowledges the message with that name.
 */
#include <stdio.h>
#include <string.h>

#include "base/clock.h"
#include "base/id.h"
#include "base/text/base64.h"
#include "runtime/logging/sink.h"

#define CHUNK_BYTES 16
#define ACK_MAX 48 /* bytes of a response; more than its longest encoding */

/* MessagePack's type bytes. The short forms include the length. */
enum {
	PACK_SHORT_MAP = 0x80,
	PACK_SHORT_ARRAY = 0x90,
	PACK_SHORT_TEXT = 0xa0,
	PACK_UINT32 = 0xce,
	PACK_EXT8 = 0xd7, /* a type byte and eight bytes; type 0 is Fluentd's EventTime */
	PACK_TEXT16 = 0xda,
	PACK_TEXT32 = 0xdb,
	PACK_MAP16 = 0xde,
};

static struct {
	struct buf fields; /* the keys and values that all records share */
	size_t n_fields;
	char *chunk; /* of the last message, if it must be acknowledged */
} fluentd_state;

/* Appends a type byte and the low `bytes` bytes of `value`, most significant first. */
static void pack_number(struct buf *out, unsigned int type, uint64_t value, int bytes)
{
	(void)buf_addc(out, (char)type);
	while (bytes-- > 0)
		(void)buf_addc(out, (char)(value >> 8 * bytes));
}

static void pack_bytes(struct buf *out, const char *p, size_t n)
{
	if (n < 32)
		pack_number(out, PACK_SHORT_TEXT | (unsigned int)n, 0, 0);
	else if (n <= UINT16_MAX)
		pack_number(out, PACK_TEXT16, n, 2);
	else
		pack_number(out, PACK_TEXT32, n, 4);
	(void)buf_add(out, p, n);
}

static void pack_text(struct buf *out, const char *text)
{
	pack_bytes(out, text, strlen(text));
}

static void pack_pair(struct buf *out, const char *key, const char *value)
{
	pack_text(out, key);
	pack_text(out, value);
}

static void fluentd_init(const struct receiver *r)
{
	const struct shim_forward_config *c = r->config;
	auto_free char *name = xasprintf("/%s", str_or_empty(c->name));
	json_t *fields = json_object(), *value;
	const char *key;

	sink_field_set(fields, "container_id", c->id);
	sink_field_set(fields, "container_name", name);
	for (size_t i = 0; i < c->attributes.n; i++)
		sink_field_set(fields, c->attributes.v[i].key, c->attributes.v[i].value);
	/* An attribute must not replace the message. */
	(void)json_object_del(fields, "log");
	(void)json_object_del(fields, "source");
	buf_init(&fluentd_state.fields, LIMIT_SPEC_JSON);
	json_object_foreach (fields, key, value)
		pack_pair(&fluentd_state.fields, key, json_string_value(value));
	fluentd_state.n_fields = json_object_size(fields);
	json_decref(fields);
}

static void fluentd_add_record(struct buf *out, const struct log_message *m, const char *text)
{
	char ordinal[16];

	pack_number(out, PACK_MAP16, fluentd_state.n_fields + (m->ordinal ? 6 : 2), 2);
	(void)buf_join(out, &fluentd_state.fields);
	pack_pair(out, "source", m->is_stderr ? "stderr" : "stdout");
	pack_text(out, "log");
	pack_bytes(out, text, m->len);
	if (!m->ordinal)
		return;
	(void)snprintf(ordinal, sizeof ordinal, "%u", m->ordinal);
	pack_pair(out, "partial_message", "true");
	pack_pair(out, "partial_id", sink_partial_id(m));
	pack_pair(out, "partial_ordinal", ordinal);
	pack_pair(out, "partial_last", m->ends_line ? "true" : "false");
}

static void fluentd_encode(const struct receiver *r, const struct log_message *m, const char *text,
			   struct buf *out)
{
	uint64_t seconds = (uint64_t)(m->time_ns / NS_PER_SEC);
	uint8_t chunk[CHUNK_BYTES];

	pack_number(out, PACK_SHORT_ARRAY | 4, 0, 0);
	pack_text(out, str_or_empty(r->config->tag));
	if (r->config->sub_second) {
		pack_number(out, PACK_EXT8, 0, 0);
		pack_number(out, 0, seconds << 32 | (uint64_t)(m->time_ns % NS_PER_SEC), 8);
	} else {
		pack_number(out, PACK_UINT32, seconds, 4);
	}
	fluentd_add_record(out, m, text);
	pack_number(out, PACK_SHORT_MAP | (r->config->ack ? 1 : 0), 0, 0);
	if (!r->config->ack)
		return;
	random_bytes(chunk, sizeof chunk);
	free(fluentd_state.chunk);
	fluentd_state.chunk = base64_encode(chunk, sizeof chunk);
	pack_pair(out, "chunk", fluentd_state.chunk);
}

/* The response is {"ack": CHUNK}. The chunk's name is random, so finding it is proof enough. */
static int fluentd_send(struct receiver *r, const void *p, size_t n, struct err *e)
{
	const char *chunk = fluentd_state.chunk;
	char response[ACK_MAX];
	int rc = receiver_write(r, p, n, e);

	if (rc < 0 || !chunk)
		return rc;
	for (size_t at = 0; at < sizeof response;) {
		ssize_t got = receiver_read(r, response + at, sizeof response - at, e);

		if (got < 0)
			return err_wrap(e, "no acknowledgement");
		at += (size_t)got;
		if (memmem(response, at, chunk, strlen(chunk)))
			return 0;
	}
	return err_set(e, -EPROTO, "the response is not the message's acknowledgement");
}

const struct log_sink sink_fluentd = {
	.name = "fluentd",
	.init = fluentd_init,
	.encode = fluentd_encode,
	.send = fluentd_send,
};
