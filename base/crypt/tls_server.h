/*
 * The server side of TLS for API clients, without a socket.
 *
 * Unlike the connections between nodes (tls_session.h), these come from arbitrary programs, and the
 * certificate may be the operator's. So TLS 1.2 and all usual key types are accepted. A client is
 * asked for a certificate, but it may send none, and its chain is not verified here. Sessions are
 * never resumed, so a certificate always comes with a fresh proof of its key.
 */
#pragma once

#include <sys/types.h>

#include "base/crypt/x509.h"

struct tls_server; /* a certificate chain and its key */
struct tls_accepted;

/*
 * Parses a PEM chain, leaf first, and its PEM key. Returns -ENOKEY if the key is unusable, -EINVAL
 * if the chain is, or -EKEYREJECTED if they do not match. The validity period is not checked.
 */
int tls_server_new(const char *chain, const char *key, struct tls_server **ret, struct err *e);
/* Accepts NULL. Connections that were started with `s` remain usable. */
void tls_server_free(struct tls_server *s);

/*
 * Starts a connection, which appends all its ciphertext to `out`. Returns NULL if memory is short.
 * One thread at a time may use it.
 */
struct tls_accepted *tls_accepted_new(struct tls_server *s, struct buf *out);
void tls_accepted_free(struct tls_accepted *t);
/* Supplies ciphertext, which must stay valid until it is consumed or this is called again. */
void tls_accepted_feed(struct tls_accepted *t, const void *p, size_t n);
/*
 * Continues the handshake. Returns 0 if it needs more input, or -EPROTO. Returns 1 when it is done,
 * and then adds the client's certificates, if any, to `ret_chain`.
 */
int tls_accepted_handshake(struct tls_accepted *t, struct certs *ret_chain, struct err *e);
/* Grants what is too expensive before authentication: key updates, and buffers that are kept. */
void tls_accepted_trust(struct tls_accepted *t);
/* Returns the bytes read, 0 if more input is needed, -EPIPE after close_notify, or -EPROTO. */
ssize_t tls_accepted_read(struct tls_accepted *t, void *p, size_t n);
/* Encrypts all `n` bytes. Returns 0 or -EPROTO. */
int tls_accepted_write(struct tls_accepted *t, const void *p, size_t n);
/* Sends close_notify. Reading continues, also in TLS 1.2, as Go's clients expect. */
void tls_accepted_end(struct tls_accepted *t);
