/*
 * Content negotiation for responses that are a stream of JSON texts, one per line.
 */
#pragma once

#include "api/router.h"

#define JSON_STREAM_LINES "application/jsonl"
#define JSON_STREAM_NDJSON "application/x-ndjson"
#define JSON_STREAM_SEQUENCE "application/json-seq"
#define JSON_STREAM_SEPARATOR '\x1e' /* precedes each text of a sequence (RFC 7464) */

/* Returns the type that the Accept header prefers, or `fallback` if it names none of the three. */
const char *json_stream_type(const struct api_req *r, const char *fallback);
