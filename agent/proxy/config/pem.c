/*
 * Certificate files.
 *
 * HAProxy does not start if it cannot load one of its certificates, and an empty line ends the
 * payload of a runtime command. Each certificate is therefore loaded here first, and HAProxy gets
 * only our own encoding of it.
 */
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/ssl.h>

#include "agent/proxy/config/config_impl.h"
#include "base/crypt/secret_memory.h"
#include "base/limits/network/proxy_config.h"

#define SECURITY_LEVEL 2 /* Debian's: RSA keys from 2048 bits, and no SHA-1 */

static char no_passphrase[] = ""; /* keeps OpenSSL from prompting */

static bool chain_copy(SSL_CTX *ctx, const char *chain, BIO *out)
{
	BIO *in = BIO_new_mem_buf(chain, -1);
	bool ok = in != NULL, leaf = true;

	for (X509 *x; ok && (x = PEM_read_bio_X509(in, NULL, NULL, no_passphrase)); leaf = false) {
		ok = (leaf ? SSL_CTX_use_certificate(ctx, x) : SSL_CTX_add1_chain_cert(ctx, x)) ==
			     1 &&
		     PEM_write_bio_X509(out, x) == 1;
		X509_free(x);
	}
	BIO_free(in);
	return ok && !leaf && ERR_GET_REASON(ERR_peek_last_error()) == PEM_R_NO_START_LINE;
}

static bool key_copy(SSL_CTX *ctx, const struct bytes *pem, BIO *out)
{
	BIO *in = BIO_new_mem_buf(pem->p, (int)pem->n);
	EVP_PKEY *key = in ? PEM_read_bio_PrivateKey(in, NULL, NULL, no_passphrase) : NULL;
	bool ok = key && SSL_CTX_use_PrivateKey(ctx, key) == 1 &&
		  SSL_CTX_check_private_key(ctx) == 1 &&
		  PEM_write_bio_PrivateKey(out, key, NULL, NULL, 0, NULL, NULL) == 1;

	EVP_PKEY_free(key);
	BIO_free(in);
	return ok;
}

static int encode(SSL_CTX *ctx, const struct proxy_certificate *certificate, BIO *out,
		  struct bytes *ret, struct err *e)
{
	char *text = NULL;
	size_t len;

	SSL_CTX_set_security_level(ctx, SECURITY_LEVEL);
	if (!chain_copy(ctx, certificate->chain, out) || !key_copy(ctx, &certificate->key, out))
		return err_set(e, -EINVAL,
			       "cannot load the certificate of %s: %s; replace it with a PEM chain "
			       "and its unencrypted key",
			       certificate->host,
			       str_or_empty(ERR_reason_error_string(ERR_peek_last_error())));
	len = (size_t)BIO_get_mem_data(out, &text);
	if (len > LIMIT_PROXY_PEM)
		return err_set(e, -EINVAL,
			       "cannot load the certificate of %s: its chain and key exceed %u "
			       "bytes; shorten the chain",
			       certificate->host, LIMIT_PROXY_PEM);
	*ret = (struct bytes){secret_copy(text, len), len};
	return 0;
}

int proxy_pem_encode(const struct proxy_certificate *certificate, struct bytes *ret, struct err *e)
{
	SSL_CTX *ctx = SSL_CTX_new(TLS_server_method());
	BIO *out = BIO_new(BIO_s_secmem());
	int r = ctx && out ? encode(ctx, certificate, out, ret, e)
			   : err_code(e, -ENOMEM, "cannot load the certificate of %s",
				      certificate->host);

	BIO_free(out);
	SSL_CTX_free(ctx);
	ERR_clear_error();
	return r;
}
