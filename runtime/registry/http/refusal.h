/*
 * The text of error responses.
 *
 * Registries, token servers, object stores and proxies each explain a refusal in their own format.
 * The explanation is often the only hint at what to do. This header is private to runtime/registry.
 */
#pragma once

#include <stddef.h>

#define REFUSAL_CODE 48

struct refusal {
	char code[REFUSAL_CODE]; /* of the distribution specification, or "" */
	char text[300];          /* or "" */
};

/* Extracts the explanation from a response's body, as one line of printable UTF-8. */
void refusal_read(const char *body, size_t n, struct refusal *ret);
