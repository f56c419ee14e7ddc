/*
 * The connection to a log receiver, over a unix socket, UDP, TCP or TLS, or to a file.
 *
 * All calls block. That is safe, because the shim never waits for this process and kills it when it
 * is no longer needed. Error messages give only the cause; the caller adds the address.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <sys/types.h>

#include "base/ca_store.h"
#include "runtime/container/shim/shim_config.h"

struct receiver {
	const struct shim_forward_config *config;
	const char *const *local; /* paths to try if no transport is configured; ends with NULL */
	char *name;               /* the address, for messages */
	bool udp, tls;
	int fd;      /* -1: not connected */
	bool stream; /* the socket has no message boundaries */
	struct ca_store store;
	struct ssl_ctx_st *context;
	struct ssl_st *session;
	uint64_t connected_ms;
};

/* Prepares the connection and loads the certificates. Call receiver_done() even if it fails. */
int receiver_init(struct receiver *r, const struct shim_forward_config *c, const char *const *local,
		  struct err *e);
/* Closes the connection in a way that lets the receiver read all that was sent. */
void receiver_done(struct receiver *r);

/* Connects within LIMIT_LOG_CONNECT_MS for each address, unless there is a connection. */
int receiver_connect(struct receiver *r, struct err *e);
void receiver_disconnect(struct receiver *r);
/*
 * Disconnects if the receiver has closed its end, so that the next message is not lost, or if a new
 * connection is due. Returns -errno if the old one had failed.
 */
int receiver_refresh(struct receiver *r, struct err *e);
/* Sends all of the data, as one datagram unless the socket is a stream. */
int receiver_write(struct receiver *r, const void *p, size_t n, struct err *e);
/* Waits for data. Returns the number of bytes, which is never 0, or -errno. */
ssize_t receiver_read(struct receiver *r, void *p, size_t n, struct err *e);
