/*
 * The response of POST /build: a stream of JSON messages, one in each chunk.
 *
 * The first message begins the response. These functions block, and their calls must not overlap.
 */
#pragma once

#include "base/http/http_direct.h"
#include "builder/builder.h"

struct classic_output {
	struct http_direct *connection;
	struct cancel *cancel; /* set if the client stops reading */
	bool classic;          /* version=1 */
	bool quiet;

	bool begun, broken;
	struct buf held; /* the messages of a quiet build */
	unsigned step;   /* the last one that was announced */
};

void classic_output_done(struct classic_output *out);

/* Returns the sink for version=1, which prints the steps as Docker's classic builder does. */
struct build_sink classic_output_sink(struct classic_output *out);
/* Sends a status message of BuildKit, for version=2. This is a callback for status_read(). */
int classic_output_trace(void *arg, const void *p, size_t n, struct err *e);

/* Sends the last messages. `response` is the result of build_export(). */
void classic_output_success(struct classic_output *out, const struct strmap *response);
/*
 * Sends the error, or returns false if the request should fail with an HTTP status instead. That is
 * the case if nothing has been sent and the request or the Dockerfile is at fault.
 */
bool classic_output_failure(struct classic_output *out, const struct build_failure *failure,
			    struct err *e);
