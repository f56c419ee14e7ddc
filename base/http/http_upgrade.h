/*
 * Upgrading a connection to another protocol, whose implementation takes over the socket.
 */
#pragma once

#include "base/http/http_server.h"

/*
 * Called on the loop once the response has been sent, or with `fd` -1 if the client is gone. It
 * takes ownership of the non-blocking `fd` and of `early`, the bytes that were already read.
 */
typedef void (*http_upgrade_fn)(int fd, struct buf early, void *data);

/*
 * Responds with 101 and hands the connection over, after which the server neither counts nor closes
 * it. Returns -EINVAL without responding if the client did not ask for `protocol`, which must be a
 * static string.
 */
int http_reply_upgrade(struct http_req *req, const char *protocol, http_upgrade_fn upgraded,
		       void *data, struct err *e);
