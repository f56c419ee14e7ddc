/*
 * Internals shared by the files of client_tls.h.
 */
#pragma once

#include <pthread.h>
#include <stdatomic.h>

#include <openssl/ssl.h>

#include "base/ca_store.h"
#include "base/crypt/client_tls.h"

/* clang-format off */
#define LIBSSL_FUNCTIONS(X) \
	X(SSL_CTX_check_private_key) X(SSL_CTX_ctrl) X(SSL_CTX_free) X(SSL_CTX_load_verify_file) \
	X(SSL_CTX_new) X(SSL_CTX_set_default_passwd_cb) X(SSL_CTX_load_verify_dir) \
	X(SSL_CTX_set_verify) X(SSL_CTX_use_PrivateKey_file) X(SSL_CTX_use_certificate_chain_file) \
	X(SSL_connect) X(SSL_ctrl) X(SSL_free) X(SSL_get0_param) X(SSL_get_error) \
	X(SSL_get_peer_cert_chain) X(SSL_get_verify_result) X(SSL_new) X(SSL_read) X(SSL_set_fd) \
	X(SSL_shutdown) X(SSL_write) X(TLS_client_method)
/* clang-format on */

struct libssl {
#define LIBSSL_MEMBER(name) __typeof__(name) *(name);
	LIBSSL_FUNCTIONS(LIBSSL_MEMBER)
#undef LIBSSL_MEMBER
};

struct client_tls {
	struct libssl lib;
	SSL_CTX *ctx;
	char *ca;                    /* for messages; NULL for the system's CAs */
	struct ca_store store;       /* the system's CAs, if they are used */
	int stop;                    /* an eventfd that tells all relays to exit */
	struct client_relay *relays; /* the latest first */
};

struct client_relay {
	struct client_relay *next;
	const struct client_tls *tls;
	pthread_t thread;
	int caller; /* the caller's socket, or -1 once its number has been reused */
	atomic_bool done;
	/* The rest belongs to the thread until `done` is set. */
	SSL *ssl;
	char *name;
	int remote, local;
	unsigned timeout_ms;
	bool truncated; /* the server's stream ended without close_notify */
	struct err why;
};

/*
 * The body of a relay's thread. It sends one byte to `local` once the handshake has succeeded, and
 * releases `ssl` and both sockets before it exits.
 */
void *client_relay_run(void *relay);
/* Explains the error in this thread's OpenSSL queue in `r->why`. Returns its code. */
int client_relay_explain(struct client_relay *r);
