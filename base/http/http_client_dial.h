/*
 * Connections of the HTTP client for other uses and over other transports.
 */
#pragma once

#include "base/http/http_client.h"

/* Returns a stream socket that is connected to the daemon at `url`, or -errno. */
typedef int (*http_dial_fn)(const char *url, struct err *e);
/* Creates a client that gets each of its connections from `dial`. */
struct http_client *http_client_new_dialing(const char *url, http_dial_fn dial);

/* Opens a connection without sending a request. Returns a blocking socket or -errno. */
int http_client_open(struct http_client *c, struct err *e);
