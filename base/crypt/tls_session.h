/*
 * A TLS connection without a socket.
 *
 * The owner feeds it ciphertext and collects its output. Only base/stream uses it. A session is
 * used by one thread at a time: the handshake may run on the thread pool while the event loop
 * leaves the session alone.
 */
#pragma once

#include "base/crypt/tls.h"
#include "base/crypt/tls_transport.h"

struct tls {
	struct tls_transport io;
	int64_t now_ns; /* the time at which certificates must be valid */
	bool server;
	struct tls_identity *id;
	char expect_node[CERT_NAME_MAX + 1]; /* client: the server's node ID, or "" for any */
	bool any_role;                       /* client: the server need not be a manager */
	bool pinned;  /* client: trust root_sha256 instead of the identity's roots */
	bool lenient; /* client: accept a certificate outside its validity period */
	uint8_t root_sha256[SHA256_LEN];
	struct cert *peer;      /* set once verified; NULL for a client without a certificate */
	struct cert *peer_root; /* the root that verified it */
	struct err untimely;    /* why the peer's certificate is not valid now; code 0 if it is */
	struct err why;         /* the last error */
};

/*
 * Initializes a session. A server, and a `lenient` client, accept a certificate outside its
 * validity period; the owner must then check `untimely`.
 *
 * If `id` is NULL, the session is a client without a certificate and needs `root_sha256`.
 * `expect_node` and `root_sha256` apply only to clients and may be NULL. Returns 0 or -EIO.
 */
int tls_init(struct tls *t, struct tls_identity *id, bool server, const char *expect_node,
	     const uint8_t *root_sha256, int64_t now_ns);
void tls_done(struct tls *t);
/*
 * Returns 1 when done, 0 if more input is needed, or -errno with t->why. `io.out` may hold an
 * alert.
 */
int tls_handshake(struct tls *t);
/*
 * Returns the number of bytes read, 0 if more input is needed, -EPIPE on close_notify, or -errno.
 */
ssize_t tls_read(struct tls *t, void *p, size_t n);
/* Encrypts all `n` bytes into `io.out`. Returns 0, or -errno with t->why. */
int tls_write(struct tls *t, const void *p, size_t n);
/* Adds close_notify to `io.out`. */
void tls_close(struct tls *t);
