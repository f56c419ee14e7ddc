/*
 * What several sinks need. See sink.h.
 */
#include "runtime/logging/sink.h"

#include <limits.h>
#include <stdio.h>
#include <syslog.h>
#include <unistd.h>

#include "base/id.h"

#define LINE_DIGITS 9 /* of a partial ID: one for the stream and eight for the line */

void sink_field_set(json_t *fields, const char *key, const char *value)
{
	(void)json_object_set_new(fields, key, json_string(str_or_empty(value)));
}

const char *sink_hostname(void)
{
	static char name[HOST_NAME_MAX + 1];

	if (!*name)
		(void)gethostname(name, sizeof name - 1);
	return name;
}

const char *sink_partial_id(const struct log_message *m)
{
	static char id[ID_HOST_LEN + 1];

	if (!*id)
		id_host(id);
	(void)snprintf(id + ID_HOST_LEN - LINE_DIGITS, LINE_DIGITS + 1, "%c%08x",
		       m->is_stderr ? '2' : '1', m->line);
	return id;
}

int sink_severity(const struct log_message *m)
{
	return m->is_stderr ? LOG_ERR : LOG_INFO;
}
