/*
 * The journald driver.
 *
 * Each message is one datagram of systemd's native journal protocol, with the fields that Docker
 * sets.
 */
#include <ctype.h>
#include <endian.h>
#include <inttypes.h>
#include <string.h>

#include "base/clock.h"
#include "base/id.h"
#include "runtime/logging/sink.h"

#define SHORT_ID 12

static struct {
	struct buf fields; /* those that all messages share */
	uint64_t ordinal;
} journald_state;

/* Uses the form with a length, which allows any bytes in the value. */
static void journald_add(struct buf *out, const char *key, const char *value, size_t n)
{
	uint64_t len = htole64(n);

	(void)buf_addf(out, "%s\n", key);
	(void)buf_add(out, &len, sizeof len);
	(void)buf_add(out, value, n);
	(void)buf_addc(out, '\n');
}

/* A field's name has capitals, digits and underscores, and does not begin with an underscore. */
static void journald_set_attribute(json_t *fields, const struct spec_pair *attribute)
{
	auto_buf key = BUF_INIT(LIMIT_LOG_ATTRIBUTES);

	for (const unsigned char *p = (const unsigned char *)attribute->key; *p; p++) {
		if (isalnum(*p))
			(void)buf_addc(&key, (char)toupper(*p));
		else if (key.len && (*p & 0xc0) != 0x80) /* one for each UTF-8 character */
			(void)buf_addc(&key, '_');
	}
	if (key.len)
		sink_field_set(fields, key.p, attribute->value);
}

static void journald_init(const struct receiver *r)
{
	const struct shim_forward_config *c = r->config;
	auto_free char *short_id = xstrndup(str_or_empty(c->id), SHORT_ID);
	json_t *fields = json_object(), *value;
	char epoch[ID_HOST_LEN + 1];
	const char *key;

	id_host(epoch);
	sink_field_set(fields, "CONTAINER_ID", short_id);
	sink_field_set(fields, "CONTAINER_ID_FULL", c->id);
	sink_field_set(fields, "CONTAINER_NAME", c->name);
	sink_field_set(fields, "CONTAINER_TAG", c->tag);
	sink_field_set(fields, "CONTAINER_LOG_EPOCH", epoch);
	sink_field_set(fields, "IMAGE_NAME", c->image_name);
	sink_field_set(fields, "SYSLOG_IDENTIFIER", c->tag);
	for (size_t i = 0; i < c->attributes.n; i++)
		journald_set_attribute(fields, &c->attributes.v[i]);
	buf_init(&journald_state.fields, LIMIT_SPEC_JSON);
	json_object_foreach (fields, key, value)
		journald_add(&journald_state.fields, key, json_string_value(value),
			     json_string_length(value));
	json_decref(fields);
}

static void journald_encode(const struct receiver *r, const struct log_message *m, const char *text,
			    struct buf *out)
{
	char time[TIME_TEXT_MAX];

	time_format(m->time_ns, time);
	journald_add(out, "MESSAGE", text, m->len);
	(void)buf_addf(out, "PRIORITY=%d\nSYSLOG_TIMESTAMP=%s\nCONTAINER_LOG_ORDINAL=%" PRIu64 "\n",
		       sink_severity(m), time, ++journald_state.ordinal);
	(void)buf_join(out, &journald_state.fields);
	if (m->ordinal)
		(void)buf_addf(out,
			       "CONTAINER_PARTIAL_ID=%s\nCONTAINER_PARTIAL_ORDINAL=%u\n"
			       "CONTAINER_PARTIAL_LAST=%s\n",
			       sink_partial_id(m), m->ordinal,
			       m->ends_line ? "true" : "false\nCONTAINER_PARTIAL_MESSAGE=true");
}

const struct log_sink sink_journald = {
	.name = "journald",
	.local = (const char *const[]){"/run/systemd/journal/socket", NULL},
	.init = journald_init,
	.encode = journald_encode,
};
