/*
 * Validation of root certificates and keys from outside. See x509_ca.h; signing is in x509_issue.c.
 */
#include "base/crypt/x509_ca.h"

#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>
#include <string.h>

#include "base/crypt/x509_impl.h"
#include "base/limits/crypt.h"
#include "base/limits/swarm/ca.h"

#define RSA_BITS_MIN 2048
#define SECURITY_LEVEL 2 /* as in tls.c */

static bool curve_is_supported(const EVP_PKEY *k)
{
	char group[32];

	return evp_is_p256(k) ||
	       (EVP_PKEY_get_group_name(k, group, sizeof group, NULL) == 1 &&
		(strcmp(group, "secp384r1") == 0 || strcmp(group, "secp521r1") == 0));
}

static int ca_key_check(const EVP_PKEY *k, struct err *e)
{
	int bits = k ? EVP_PKEY_get_bits(k) : 0;

	if (k && EVP_PKEY_is_a(k, "RSA")) {
		if (bits >= RSA_BITS_MIN && bits <= LIMIT_ROOT_KEY_BITS)
			return 0;
		return err_set(e, -EINVAL, "the RSA key has %d bits; use %d to %d", bits,
			       RSA_BITS_MIN, LIMIT_ROOT_KEY_BITS);
	}
	if (k && EVP_PKEY_is_a(k, "EC") && curve_is_supported(k))
		return 0;
	ERR_clear_error();
	return err_set(
		e, -EINVAL,
		"the key type is not supported; use RSA, or ECDSA with P-256, P-384 or P-521");
}

/* Records that a passphrase was needed, and keeps OpenSSL from prompting for it. */
static int passphrase_refuse(char *p, int size, int writing, void *data)
{
	*(bool *)data = true;
	return -1;
}

int pkey_read_ca(const char *pem, size_t n, struct pkey **ret, struct err *e)
{
	auto_pkey *k = xcalloc(1, sizeof *k);
	bool encrypted = false;
	BIO *bio;

	crypto_init();
	bio = n <= LIMIT_PEM ? BIO_new_mem_buf(pem, (int)n) : NULL;
	k->evp = bio ? PEM_read_bio_PrivateKey(bio, NULL, passphrase_refuse, &encrypted) : NULL;
	BIO_free(bio);
	ERR_clear_error();
	if (!k->evp)
		return err_set(e, -EINVAL, "%s",
			       encrypted ? "the key is encrypted; decrypt it with `openssl pkey`"
					 : "it is not a private key in PEM format");
	if (ca_key_check(k->evp, e) < 0)
		return -EINVAL;
	*ret = TAKE_PTR(k);
	return 0;
}

int cert_root_check(const struct cert *c, struct err *e)
{
	uint32_t flags = X509_get_extension_flags(c->x);
	bool self_signed = X509_self_signed(c->x, 1) == 1;

	ERR_clear_error();
	if (flags & EXFLAG_INVALID)
		return err_set(e, -EINVAL, "it has a malformed extension");
	if (!(flags & EXFLAG_CA))
		return err_set(e, -EINVAL,
			       "it is not a CA certificate: its basic constraints lack CA:TRUE");
	if (!self_signed)
		return err_set(e, -EINVAL,
			       "it is not self-signed; an intermediate CA cannot be the root");
	if (!(X509_get_key_usage(c->x) & KU_KEY_CERT_SIGN))
		return err_set(e, -EINVAL, "its key usage does not allow signing certificates");
	if (X509_get_pathlen(c->x) == 0)
		return err_set(
			e, -EINVAL,
			"its path length is 0, so it could not cross-sign a successor and could "
			"never be rotated; use a path length of 1 or more");
	return ca_key_check(X509_get0_pubkey(c->x), e);
}

/* Returns X509_V_OK or OpenSSL's reason. */
static int purpose_verify(const struct certs *chain, const struct certs *roots, int purpose)
{
	X509_STORE_CTX *ctx = X509_STORE_CTX_new();
	int reason = X509_V_ERR_OUT_OF_MEM;

	if (ctx && X509_STORE_CTX_init(ctx, NULL, chain->v[0]->x, NULL) == 1) {
		X509_VERIFY_PARAM *param = X509_STORE_CTX_get0_param(ctx);

		(void)X509_VERIFY_PARAM_set_purpose(param, purpose);
		X509_VERIFY_PARAM_set_auth_level(param, SECURITY_LEVEL);
		reason = chain_verify(ctx, chain, roots);
	}
	X509_STORE_CTX_free(ctx);
	return reason;
}

int certs_verify_node(const struct certs *chain, const struct certs *roots, struct err *e)
{
	int reason = purpose_verify(chain, roots, X509_PURPOSE_SSL_CLIENT);

	if (X509_get_extension_flags(chain->v[0]->x) & EXFLAG_CA)
		return err_set(e, -EKEYREJECTED, "it is a CA certificate");
	if (reason == X509_V_OK && chain->v[0]->info.role == CERT_ROLE_MANAGER)
		reason = purpose_verify(chain, roots, X509_PURPOSE_SSL_SERVER);
	if (reason == X509_V_OK)
		return 0;
	if (reason == X509_V_ERR_PERMITTED_VIOLATION || reason == X509_V_ERR_EXCLUDED_VIOLATION)
		return err_set(e, -EKEYREJECTED,
			       "the root's name constraints do not allow node IDs as DNS names");
	if (reason == X509_V_ERR_INVALID_PURPOSE)
		return err_set(e, -EKEYREJECTED,
			       "the key usages do not allow both client and server authentication");
	return err_set(e, -EKEYREJECTED, "%s", X509_verify_cert_error_string(reason));
}
