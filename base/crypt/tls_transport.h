/*
 * OpenSSL over memory instead of a socket.
 *
 * The connections between nodes (tls_session.h) and those of API clients (tls_server.h) both leave
 * I/O to their owners. OpenSSL reads from the owner's bytes and appends to the owner's buffer
 * directly, without a copy in between.
 */
#pragma once

#include "base/buf.h"

#define TLS_REKEY (64ull << 30) /* bytes per key, far below the safe limit of AES-GCM */

struct ssl_st;
struct ssl_ctx_st;

struct tls_transport {
	struct ssl_st *ssl;
	const uint8_t *in; /* unread ciphertext */
	size_t in_left;
	bool blocked;     /* OpenSSL gets no more of the input */
	struct buf *out;  /* receives ciphertext; the owner sets it before any call */
	uint64_t written; /* plaintext bytes under the current key */
};

/*
 * Returns a context with the settings that all our connections share, or NULL. It asks the peer for
 * a certificate, and never resumes a session. `chain_max` limits the peer's chain, in bytes.
 */
struct ssl_ctx_st *tls_context_new(int min_version, const char *groups, long chain_max);
/* Sets t->ssl, which the caller frees even on failure. `t` must not move. Returns 0 or -EIO. */
int tls_transport_open(struct tls_transport *t, struct ssl_ctx_st *ctx, bool server);
/* Encrypts all `n` bytes. Returns 0, or -EPROTO with the reason in OpenSSL's error queue. */
int tls_transport_write(struct tls_transport *t, const void *p, size_t n);
/* Sends close_notify. */
void tls_transport_shutdown(struct tls_transport *t);

/* Supplies ciphertext, which must stay valid until it is consumed or this is called again. */
static inline void tls_transport_feed(struct tls_transport *t, const void *p, size_t n)
{
	t->in = p;
	t->in_left = n;
}
