/*
 * TLS for the command-line client.
 *
 * Each connection has a relay: a thread that speaks TLS to the server and plaintext to a socket
 * pair. The caller gets an ordinary socket, on which it can poll, peek and half-close. A half-close
 * is sent as close_notify, which is what Docker's clients and daemon do.
 *
 * libssl is loaded on first use, so that commands without TLS do not pay for it at startup.
 */
#pragma once

#include <stdbool.h>

#include "base/err.h"

/* The paths of PEM files. */
struct client_tls_config {
	bool verify; /* check the server's certificate and name */
	char *ca;    /* NULL to trust the system's CAs */
	char *cert;  /* with its chain; NULL, like `key`, to present none */
	char *key;
};

/* It belongs to one thread. */
struct client_tls;

/* Loads the files. Returns 0, or -errno with a message that names the file. */
int client_tls_new(const struct client_tls_config *config, struct client_tls **ret, struct err *e);
/* Closes all connections and waits for their relays. Accepts NULL. */
void client_tls_free(struct client_tls *t);

/*
 * Takes over the connected socket `fd` and shakes hands with the server `name`, a host name or an
 * IP address, within `timeout_ms`. Returns a blocking socket for the plaintext, or -errno.
 */
int client_tls_start(struct client_tls *t, int fd, const char *name, unsigned timeout_ms,
		     struct err *e);
/*
 * Returns -errno if TLS has failed on the latest connection, and otherwise 0. In TLS 1.3, a client
 * learns only after its handshake that the server has rejected its certificate.
 */
int client_tls_failure(const struct client_tls *t, struct err *e);
/*
 * Returns true if the stream on `fd`, which has reached its end, ended without the server's
 * close_notify. Data may then be missing, which only a protocol with its own framing can rule out.
 */
bool client_tls_is_truncated(const struct client_tls *t, int fd);
