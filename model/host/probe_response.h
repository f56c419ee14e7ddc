/*
 * The response to an HTTP probe.
 *
 * Only the status decides. The framing (RFC 9112, section 6.3) is parsed to find the end of the
 * response, so that the server can finish writing it, and to show the body of a failure.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>

#include "base/limits/probe.h"

struct probe_response {
	bool passed;                         /* the status is from 200 to 399 */
	bool complete;                       /* further bytes would not change the result */
	char output[LIMIT_PROBE_OUTPUT + 1]; /* one line of printable ASCII */
};

/* Parses the bytes that have arrived so far. The result also holds if no more arrive. */
void probe_response_parse(const char *data, size_t n, struct probe_response *ret);
