/*
 * Contexts that arrive in a request of their own.
 *
 * With version=2, the docker CLI sends its standard input in a second POST /build, which names the
 * first by its build ID. The two arrive in any order. Each waits for the other for at most
 * LIMIT_CLASSIC_UPLOAD_MS, and then fails with -ETIMEDOUT.
 */
#pragma once

#include "base/http/http_direct.h"
#include "builder/builder.h"

/* Offers the connection's body to the build `id`, and blocks until that has freed the stream. */
int classic_upload_offer(const char *id, struct http_direct *connection, struct cancel *cancel,
			 struct err *e);
/* Returns the stream that is offered to the build `id`. */
int classic_upload_take(const char *id, struct cancel *cancel, struct build_stream **ret,
			struct err *e);
