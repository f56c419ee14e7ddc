/*
 * The server side of TLS for API clients. See tls_server.h.
 */
#include "base/crypt/tls_server.h"

#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/ssl.h>
#include <string.h>

#include "base/crypt/tls_transport.h"
#include "base/crypt/x509_impl.h"
#include "base/limits/crypt.h"
#include "base/limits/http_tls.h"
#include "base/mem.h"

struct tls_server {
	SSL_CTX *ctx;
};

struct tls_accepted {
	struct tls_transport io; /* blocked if the client has updated its keys too early */
};

/* ---- The certificate ---- */

static int chain_accept(X509_STORE_CTX *ctx, void *unused)
{
	return 1;
}

static bool server_prepare(SSL_CTX *ctx)
{
	(void)SSL_CTX_set_options(ctx, SSL_OP_NO_RENEGOTIATION | SSL_OP_PRIORITIZE_CHACHA);
	SSL_CTX_set_cert_verify_callback(ctx, chain_accept, NULL);
	return SSL_CTX_set_cipher_list(ctx, "ECDHE+AES128+AESGCM:ECDHE+AESGCM:ECDHE+CHACHA20") == 1;
}

static int passphrase_refuse(char *p, int size, int writing, void *requested)
{
	*(bool *)requested = true;
	return -1;
}

static int server_use_key(SSL_CTX *ctx, const char *pem, struct err *e)
{
	BIO *bio = BIO_new_mem_buf(pem, -1);
	bool encrypted = false;
	EVP_PKEY *key =
		bio ? PEM_read_bio_PrivateKey(bio, NULL, passphrase_refuse, &encrypted) : NULL;
	int rc = 0;

	if (!key && encrypted)
		rc = err_set(e, -ENOKEY,
			     "the private key is encrypted; decrypt it with `openssl pkey`");
	else if (!key)
		rc = err_set(e, -ENOKEY, "it contains no valid private key in PEM format");
	else if (X509_check_private_key(SSL_CTX_get0_certificate(ctx), key) != 1)
		rc = err_set(e, -EKEYREJECTED,
			     "the private key does not match the first certificate, which must be "
			     "the server's own");
	else if (SSL_CTX_use_PrivateKey(ctx, key) != 1)
		rc = err_openssl(e, -ENOKEY, "cannot use the private key for TLS");
	ERR_clear_error();
	EVP_PKEY_free(key);
	BIO_free(bio);
	return rc;
}

static int server_use_chain(SSL_CTX *ctx, const char *pem, struct err *e)
{
	auto_certs chain = {0};
	int rc = certs_read(pem, strlen(pem), &chain, e);

	if (rc < 0)
		return rc;
	if (SSL_CTX_use_certificate(ctx, chain.v[0]->x) != 1)
		return err_openssl(e, -EINVAL, "cannot use the certificate for TLS");
	for (size_t i = 1; i < chain.n; i++)
		if (SSL_CTX_add1_chain_cert(ctx, chain.v[i]->x) != 1)
			return err_openssl(e, -EINVAL, "cannot use certificate %zu of the chain",
					   i + 1);
	return 0;
}

int tls_server_new(const char *chain, const char *key, struct tls_server **ret, struct err *e)
{
	struct tls_server *s = xcalloc(1, sizeof *s);
	int rc = 0;

	/* The finite-field groups are left out, because they would let a client choose our cost. */
	s->ctx = tls_context_new(TLS1_2_VERSION, "X25519:P-256:P-384:P-521",
				 LIMIT_TLS_HANDSHAKE_BYTES);
	if (!s->ctx || !server_prepare(s->ctx))
		rc = err_openssl(e, -EIO, "cannot set up TLS");
	if (rc == 0)
		rc = server_use_chain(s->ctx, chain, e);
	if (rc == 0)
		rc = server_use_key(s->ctx, key, e);
	if (rc < 0)
		tls_server_free(s);
	else
		*ret = s;
	return rc;
}

void tls_server_free(struct tls_server *s)
{
	if (!s)
		return;
	SSL_CTX_free(s->ctx);
	free(s);
}

/* ---- Connections ---- */

static void on_message(int writing, int version, int type, const void *p, size_t n, SSL *ssl,
		       void *arg)
{
	struct tls_accepted *t = arg;

	if (!writing && type == SSL3_RT_HANDSHAKE && n > 0 &&
	    *(const uint8_t *)p == SSL3_MT_KEY_UPDATE)
		t->io.blocked = true;
}

struct tls_accepted *tls_accepted_new(struct tls_server *s, struct buf *out)
{
	struct tls_accepted *t = xcalloc(1, sizeof *t);

	if (tls_transport_open(&t->io, s->ctx, true) < 0) {
		tls_accepted_free(t);
		ERR_clear_error();
		return NULL;
	}
	t->io.out = out;
	SSL_set_msg_callback(t->io.ssl, on_message);
	(void)SSL_set_msg_callback_arg(t->io.ssl, t);
	return t;
}

void tls_accepted_free(struct tls_accepted *t)
{
	if (!t)
		return;
	SSL_free(t->io.ssl);
	free(t);
}

void tls_accepted_feed(struct tls_accepted *t, const void *p, size_t n)
{
	tls_transport_feed(&t->io, p, n);
}

static int chain_add(X509 *x, struct certs *chain, struct err *e)
{
	auto_cert *c = NULL;

	if (chain->n == LIMIT_CERTS)
		return err_set(e, -EPROTO, "the client sent more than %d certificates",
			       LIMIT_CERTS);
	X509_up_ref(x);
	if (cert_wrap(x, &c, e) < 0)
		return -EPROTO;
	certs_add(chain, c);
	return 0;
}

int tls_accepted_handshake(struct tls_accepted *t, struct certs *ret_chain, struct err *e)
{
	STACK_OF(X509) * others;
	X509 *leaf;
	int rc;

	ERR_clear_error();
	rc = SSL_do_handshake(t->io.ssl);
	if (rc != 1)
		return SSL_get_error(t->io.ssl, rc) == SSL_ERROR_WANT_READ
			       ? 0
			       : err_openssl(e, -EPROTO, "protocol error");
	leaf = SSL_get0_peer_certificate(t->io.ssl);
	others = SSL_get_peer_cert_chain(t->io.ssl); /* on a server, this lacks the leaf */
	rc = leaf ? chain_add(leaf, ret_chain, e) : 0;
	for (int i = 0; rc == 0 && leaf && i < sk_X509_num(others); i++)
		rc = chain_add(sk_X509_value(others, i), ret_chain, e);
	return rc < 0 ? rc : 1;
}

/* Keeping the record buffers saves wiping 32 KiB for each request. Only the plaintext is wiped. */
void tls_accepted_trust(struct tls_accepted *t)
{
	(void)SSL_clear_mode(t->io.ssl, SSL_MODE_RELEASE_BUFFERS);
	(void)SSL_set_options(t->io.ssl, SSL_OP_CLEANSE_PLAINTEXT);
	SSL_set_msg_callback(t->io.ssl, NULL);
}

ssize_t tls_accepted_read(struct tls_accepted *t, void *p, size_t n)
{
	size_t got;
	int error;

	if (t->io.in_left == 0 && SSL_pending(t->io.ssl) == 0)
		return 0;
	ERR_clear_error();
	if (SSL_read_ex(t->io.ssl, p, n, &got) == 1)
		return (ssize_t)got;
	error = SSL_get_error(t->io.ssl, 0);
	ERR_clear_error();
	if (error == SSL_ERROR_WANT_READ && t->io.in_left == 0 && !t->io.blocked)
		return 0;
	return error == SSL_ERROR_ZERO_RETURN ? -EPIPE : -EPROTO;
}

int tls_accepted_write(struct tls_accepted *t, const void *p, size_t n)
{
	if (tls_transport_write(&t->io, p, n) == 0)
		return 0;
	ERR_clear_error();
	return -EPROTO;
}

void tls_accepted_end(struct tls_accepted *t)
{
	tls_transport_shutdown(&t->io);
}
