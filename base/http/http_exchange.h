/*
 * One blocking HTTP request on a socket that the caller has connected.
 *
 * Unlike http_client_call(), it never reconnects or resends, so it suits requests that are not
 * idempotent. Another thread can abort it with shutdown(2).
 */
#pragma once

#include "base/http/http_client.h"

/*
 * Sends `call`, which must have a body and its type, and reads the response. Returns 0 for any
 * response, and the caller then frees `ret` with http_answer_done(). Otherwise returns -ETIMEDOUT,
 * -EMSGSIZE, -EBADMSG if the peer does not speak HTTP, or the socket's error.
 */
int http_exchange(int fd, const struct http_call *call, struct http_answer *ret);
