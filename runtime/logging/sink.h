/*
 * The interface of a forwarding log driver.
 *
 * A sink knows one protocol: how to encode a message and how to send it over an open connection.
 * The forwarder owns the connection, retries and counts. A process runs one sink, so a sink keeps
 * its state in static variables.
 */
#pragma once

#include <jansson.h>

#include "base/buf.h"
#include "runtime/container/shim/log_split.h"
#include "runtime/logging/receiver.h"

struct log_sink {
	const char *name;
	const char *const *local; /* its default sockets, ending with NULL; or NULL */
	bool skips_empty;         /* as in Docker, it sends no empty messages */
	/* Prepares what all messages share. `r` is not connected yet. */
	void (*init)(const struct receiver *r);
	/* Appends the message to `out`, which is empty. */
	void (*encode)(const struct receiver *r, const struct log_message *m, const char *text,
		       struct buf *out);
	/*
	 * Sends what encode() has produced, and is called again for a retry. Returns -EMSGSIZE if a
	 * retry is pointless. NULL stands for receiver_write().
	 */
	int (*send)(struct receiver *r, const void *p, size_t n, struct err *e);
};

extern const struct log_sink sink_file, sink_fluentd, sink_gelf, sink_journald, sink_syslog;

/* Sets a string member of a JSON object. Sinks use one to let attributes replace their fields. */
void sink_field_set(json_t *fields, const char *key, const char *value);
/* Returns the host's name. */
const char *sink_hostname(void);
/* Returns the ID that the parts of a split line share. It is valid until the next call. */
const char *sink_partial_id(const struct log_message *m);
/* Returns the syslog severity of a message: error for stderr, and informational for stdout. */
int sink_severity(const struct log_message *m);
