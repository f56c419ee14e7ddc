/*
 * Fuzzes the parsers of probe labels and of the responses to HTTP probes.
 *
 * No label may add a line to the request. The output of a response must be printable, and a
 * complete result must not change when more bytes arrive.
 *
 * Input: Probe labels, and a container's responses to probes
 * Runs in: `shoald`, as root
 * Covers: model/host/probe_labels.c model/host/probe_response.c
 */
#include <assert.h>
#include <string.h>

#include "base/mem.h"
#include "model/host/probe_labels.h"
#include "model/host/probe_response.h"
#include "model/value/labels.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void label_try(const char *name, const char *text)
{
	CLEANUP(probe_target_done) struct probe_target t = {0};
	struct container_config c = {0};

	strmap_set(&c.labels, name, text);
	if (probe_target_read(&c, NULL, PROBE_READINESS, &t, NULL) == 0 && t.kind == PROBE_HTTP)
		assert(t.port && *t.path == '/' && !strpbrk(t.path, " \r\n"));
	assert(label_is_probe(name));
	(void)probe_is_labelled(&c.labels, PROBE_HEALTH);
	(void)probe_labels_check(&c.labels, NULL, text, NULL);
	strmap_set(&c.labels, READY_TCP_LABEL, "80");
	(void)probe_labels_check(&c.labels, NULL, NULL, NULL);
	strmap_done(&c.labels);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	auto_free char *text = xstrndup((const char *)data, size);
	struct probe_response whole, half;

	label_try(READY_HTTP_LABEL, text);
	label_try(READY_TCP_LABEL, text);
	label_try(HEALTH_HTTP_LABEL, text);
	label_try(READY_CMD_LABEL, text);
	probe_response_parse((const char *)data, size, &whole);
	probe_response_parse((const char *)data, size / 2, &half);
	assert(*whole.output && (whole.complete || size < LIMIT_PROBE_RESPONSE));
	for (const char *p = whole.output; *p; p++)
		assert(*p >= ' ' && *p <= '~');
	if (half.complete)
		assert(whole.complete && half.passed == whole.passed &&
		       strcmp(half.output, whole.output) == 0);
	return 0;
}
