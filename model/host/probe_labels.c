/*
 * Parses and validates the labels that define probes. See probe_labels.h.
 */
#include "model/host/probe_labels.h"

#include <errno.h>
#include <jansson.h>
#include <stdio.h>
#include <string.h>

#include "base/limits/probe.h"
#include "base/mem.h"
#include "model/host/health.h"
#include "model/value/labels.h"

static const struct {
	const char *name;
	enum probe_purpose purpose;
	enum probe_kind kind;
} probe_labels[] = {
	{HEALTH_HTTP_LABEL, PROBE_HEALTH, PROBE_HTTP},
	{HEALTH_TCP_LABEL, PROBE_HEALTH, PROBE_TCP},
	{READY_HTTP_LABEL, PROBE_READINESS, PROBE_HTTP},
	{READY_TCP_LABEL, PROBE_READINESS, PROBE_TCP},
	{READY_CMD_LABEL, PROBE_READINESS, PROBE_COMMAND},
};

void probe_target_done(struct probe_target *t)
{
	strs_done(&t->command);
}

bool label_is_probe(const char *name)
{
	for (size_t i = 0; i < ARRAY_LEN(probe_labels); i++)
		if (strcmp(name, probe_labels[i].name) == 0)
			return true;
	return false;
}

bool probe_is_labelled(const struct strmap *labels, enum probe_purpose purpose)
{
	for (size_t i = 0; i < ARRAY_LEN(probe_labels); i++)
		if (probe_labels[i].purpose == purpose &&
		    str_is_set(strmap_get(labels, probe_labels[i].name)))
			return true;
	return false;
}

/* Names the percent-encoding of the character at `p`, with all of its UTF-8 bytes. */
static int path_character_refuse(const struct probe_target *t, const unsigned char *p,
				 struct err *e)
{
	char encoded[sizeof "%F0%90%80%80"];
	size_t n = 0;

	do
		n += (size_t)snprintf(encoded + n, sizeof encoded - n, "%%%02X", *p++);
	while ((*p & 0xc0) == 0x80 && n + 1 < sizeof encoded);
	return err_set(e, -EINVAL,
		       "the path in the label %s has a character that a request cannot contain: "
		       "write it as %s",
		       t->label, encoded);
}

static int probe_address_parse(const char *text, struct probe_target *t, struct err *e)
{
	const char *path = text + strspn(text, "0123456789");
	unsigned long port = strtoul(text, NULL, 10);
	bool http = t->kind == PROBE_HTTP;

	if (port < 1 || port > UINT16_MAX || (*path && !(http && *path == '/')))
		return err_set(
			e, -EINVAL,
			"the label %s must be a port from 1 to 65535%s, without a host: \"%.60s\"",
			t->label, http ? " and an optional path, like 8080/healthz" : "", text);
	if (strlen(path) > LIMIT_PROBE_PATH)
		return err_set(e, -EINVAL, "the path in the label %s is longer than %d bytes",
			       t->label, LIMIT_PROBE_PATH);
	for (const unsigned char *p = (const unsigned char *)path; *p; p++)
		if (*p <= ' ' || *p > '~' || *p == '#')
			return path_character_refuse(t, p, e);
	t->port = (uint16_t)port;
	t->path = *path ? path : "/";
	return 0;
}

/* As in a Dockerfile, text that is not a JSON array is for the shell, such as `[ -e /ready ]`. */
static int probe_command_parse(const char *text, const struct strs *shell, struct probe_target *t,
			       struct err *e)
{
	json_t *words = json_loads(text, 0, NULL);
	size_t n = json_array_size(words);

	if (!json_is_array(words)) {
		char *test[] = {(char *)"CMD-SHELL", (char *)text};

		healthcheck_command(&(struct healthcheck){.test = {.v = test, .n = 2}}, shell,
				    &t->command);
	}
	for (size_t i = 0; i < n && json_is_string(json_array_get(words, i)); i++)
		strs_add(&t->command, json_string_value(json_array_get(words, i)));
	json_decref(words);
	if (!t->command.n || t->command.n < n || !*t->command.v[0])
		return err_set(e, -EINVAL,
			       "the array in the label %s must list a program and its arguments as "
			       "strings, like [\"/app\", \"ready\"]",
			       t->label);
	return 0;
}

static int probe_label_read(const struct container_config *c, const char *network_mode,
			    struct probe_target *t, struct err *e)
{
	const char *text = strmap_get(&c->labels, t->label);

	if (t->kind == PROBE_COMMAND)
		return probe_command_parse(text, &c->shell, t, e);
	if (strcmp(network_mode, "host") == 0 ||
	    strncmp(network_mode, "container:", strlen("container:")) == 0)
		return err_set(e, -EINVAL,
			       "the label %s cannot be used with network mode %.80s, where another "
			       "program could answer: probe with a command, or give the container "
			       "its own network",
			       t->label, network_mode);
	return probe_address_parse(text, t, e);
}

int probe_target_read(const struct container_config *c, const char *network_mode,
		      enum probe_purpose purpose, struct probe_target *ret, struct err *e)
{
	const struct healthcheck *check = purpose == PROBE_HEALTH ? c->healthcheck : NULL;

	*ret = (struct probe_target){0};
	if (healthcheck_is_on(check)) {
		ret->kind = PROBE_COMMAND;
		healthcheck_command(check, &c->shell, &ret->command);
		return 0;
	}
	if (check && check->test.n && strcmp(check->test.v[0], "NONE") == 0)
		return 0;
	for (size_t i = 0; i < ARRAY_LEN(probe_labels); i++) {
		const char *name = probe_labels[i].name;

		if (probe_labels[i].purpose != purpose || !str_is_set(strmap_get(&c->labels, name)))
			continue;
		if (ret->label)
			return err_set(
				e, -EINVAL,
				"the labels %s and %s cannot be combined: remove one of them",
				ret->label, name);
		ret->label = name;
		ret->kind = probe_labels[i].kind;
	}
	return ret->label ? probe_label_read(c, str_or_empty(network_mode), ret, e) : 0;
}

int probe_labels_check(const struct strmap *labels, struct healthcheck *check,
		       const char *network_mode, struct err *e)
{
	const struct container_config c = {.labels = *labels, .healthcheck = check};
	CLEANUP(probe_target_done) struct probe_target health = {0};
	CLEANUP(probe_target_done) struct probe_target readiness = {0};

	if (check && check->test.n && *check->test.v[0] && probe_is_labelled(labels, PROBE_HEALTH))
		return err_set(e, -EINVAL,
			       "a health check cannot have both %s and the label " HEALTH_HTTP_LABEL
			       " or " HEALTH_TCP_LABEL
			       ": remove the label, or clear the test with --health-cmd \"\"",
			       healthcheck_is_on(check) ? "a command" : "the test NONE");
	if (probe_target_read(&c, network_mode, PROBE_HEALTH, &health, e) < 0)
		return -EINVAL;
	return probe_target_read(&c, network_mode, PROBE_READINESS, &readiness, e);
}
