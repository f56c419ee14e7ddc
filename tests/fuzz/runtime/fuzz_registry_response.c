/*
 * Fuzzes the parsers of what a registry sends besides documents: headers, URLs and error bodies.
 *
 * Input: A registry's challenges, URLs and errors
 * Runs in: `shoald`, as root
 * Covers: runtime/registry/http/challenge.c runtime/registry/http/refusal.c
 * Covers: runtime/registry/policy/origin.c
 */
#include <assert.h>
#include <stdint.h>
#include <string.h>

#include "base/mem.h"
#include "runtime/registry/http/challenge.h"
#include "runtime/registry/policy/origin.h"
#include "runtime/registry/http/refusal.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	auto_free char *text = xstrndup((const char *)data, size);
	struct challenge c = {0};
	struct origin origin, again;
	struct refusal r;

	(void)challenge_read(text, &c);
	challenge_done(&c);
	free(link_next(text));
	if (origin_parse(text, &origin) == 0) {
		auto_free char *url = xasprintf("http%s://%s", origin.tls ? "s" : "", origin.name);

		/* Policies are chosen by this name, so it must lead to the same server. */
		assert(origin_parse(url, &again) == 0 && origin_equal(&origin, &again));
		assert(origin_is_loopback(&origin) == origin_is_loopback(&again));
	}
	host_port_split(text, &(struct host_port){0});
	refusal_read(text, strlen(text), &r);
	for (const char *p = r.text; *p; p++)
		assert((unsigned char)*p >= ' ');
	return 0;
}
