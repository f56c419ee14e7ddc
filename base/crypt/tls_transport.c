/*
 * OpenSSL over memory. See tls_transport.h.
 */
#include "base/crypt/tls_transport.h"

#include <errno.h>
#include <openssl/bio.h>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <pthread.h>
#include <string.h>

#include "base/crypt/crypto.h"

static BIO_METHOD *method;
static pthread_once_t method_once = PTHREAD_ONCE_INIT;

static int bio_read(BIO *b, char *p, size_t n, size_t *ret)
{
	struct tls_transport *t = BIO_get_data(b);

	BIO_clear_retry_flags(b);
	*ret = t->blocked ? 0 : MIN_OF(n, t->in_left);
	if (*ret == 0) {
		BIO_set_retry_read(b);
		return 0;
	}
	memcpy(p, t->in, *ret);
	t->in += *ret;
	t->in_left -= *ret;
	return 1;
}

static int bio_write(BIO *b, const char *p, size_t n, size_t *ret)
{
	struct tls_transport *t = BIO_get_data(b);

	BIO_clear_retry_flags(b);
	*ret = n;
	return buf_add(t->out, p, n) == 0;
}

static long bio_ctrl(BIO *b, int cmd, long num, void *p)
{
	return cmd == BIO_CTRL_FLUSH;
}

static void method_create(void)
{
	method = BIO_meth_new(BIO_get_new_index() | BIO_TYPE_SOURCE_SINK, "shoal");
	if (!method)
		abort();
	(void)BIO_meth_set_read_ex(method, bio_read);
	(void)BIO_meth_set_write_ex(method, bio_write);
	(void)BIO_meth_set_ctrl(method, bio_ctrl);
}

SSL_CTX *tls_context_new(int min_version, const char *groups, long chain_max)
{
	SSL_CTX *ctx;

	crypto_init();
	ERR_clear_error();
	ctx = SSL_CTX_new(TLS_method());
	if (!ctx)
		return NULL;
	SSL_CTX_set_security_level(ctx, 2);
	SSL_CTX_set_session_cache_mode(ctx, SSL_SESS_CACHE_OFF);
	(void)SSL_CTX_set_num_tickets(ctx, 0);
	(void)SSL_CTX_set_options(ctx, SSL_OP_NO_TICKET | SSL_OP_NO_COMPRESSION |
					       SSL_OP_CIPHER_SERVER_PREFERENCE);
	(void)SSL_CTX_set_mode(ctx, SSL_MODE_RELEASE_BUFFERS | SSL_MODE_NO_AUTO_CHAIN);
	SSL_CTX_set_verify(ctx, SSL_VERIFY_PEER, NULL);
	(void)SSL_CTX_set_max_cert_list(ctx, chain_max);
	if (SSL_CTX_set_min_proto_version(ctx, min_version) == 1 &&
	    SSL_CTX_set_ciphersuites(ctx, "TLS_AES_128_GCM_SHA256:TLS_AES_256_GCM_SHA384:"
					  "TLS_CHACHA20_POLY1305_SHA256") == 1 &&
	    SSL_CTX_set1_groups_list(ctx, groups) == 1)
		return ctx;
	SSL_CTX_free(ctx);
	return NULL;
}

int tls_transport_open(struct tls_transport *t, SSL_CTX *ctx, bool server)
{
	BIO *bio;

	(void)pthread_once(&method_once, method_create);
	t->ssl = SSL_new(ctx);
	bio = t->ssl ? BIO_new(method) : NULL;
	if (!bio)
		return -EIO;
	BIO_set_data(bio, t);
	BIO_set_init(bio, 1);
	SSL_set_bio(t->ssl, bio, bio);
	if (server)
		SSL_set_accept_state(t->ssl);
	else
		SSL_set_connect_state(t->ssl);
	return 0;
}

int tls_transport_write(struct tls_transport *t, const void *p, size_t n)
{
	size_t done;

	t->written += n;
	if (t->written > TLS_REKEY && SSL_version(t->ssl) >= TLS1_3_VERSION) {
		(void)SSL_key_update(t->ssl, SSL_KEY_UPDATE_NOT_REQUESTED);
		t->written = n;
	}
	return SSL_write_ex(t->ssl, p, n, &done) == 1 ? 0 : -EPROTO;
}

void tls_transport_shutdown(struct tls_transport *t)
{
	(void)SSL_shutdown(t->ssl);
	ERR_clear_error();
}
