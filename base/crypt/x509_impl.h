/*
 * The OpenSSL objects behind the types of x509.h.
 *
 * Only files in base/crypt include this header, so that no others depend on these OpenSSL types.
 */
#pragma once

#include <openssl/evp.h>
#include <openssl/x509v3.h>

#include "base/crypt/x509.h"

struct pkey {
	EVP_PKEY *evp;
};

struct csr {
	X509_REQ *x;
	EVP_PKEY *evp; /* the request's public key, owned by x */
};

struct cert {
	int refs;
	X509 *x;
	struct cert_info info;
	uint8_t *spki; /* DER of the public key */
	size_t spki_len;
};

/* Like err_set(), but appends OpenSSL's reason and clears its error queue. */
int err_openssl(struct err *e, int code, const char *fmt, ...)
	__attribute__((format(printf, 3, 4)));
/* Wraps `x` and takes over its reference, even on failure. Returns 0 or -EINVAL. */
int cert_wrap(X509 *x, struct cert **ret, struct err *e);
/* Reports a verification failure other than the validity period. Returns -EKEYREJECTED. */
int cert_verify_error(int reason, const struct cert_info *info, struct err *e);
/*
 * Verifies `chain` under `roots`, ignoring validity periods. `ctx` must be initialized for the
 * leaf, and can only be freed afterwards. Returns X509_V_OK or OpenSSL's reason.
 */
int chain_verify(X509_STORE_CTX *ctx, const struct certs *chain, const struct certs *roots);
bool evp_is_p256(const EVP_PKEY *k);

/* Adds an extension in the syntax of x509v3_config(5), or nothing if `value` is NULL. */
static inline bool x509_extension_add(X509 *x, X509 *issuer, int nid, const char *value)
{
	X509_EXTENSION *ext;
	X509V3_CTX ctx;
	bool ok;

	if (!value)
		return true;
	X509V3_set_ctx_nodb(&ctx);
	X509V3_set_ctx(&ctx, issuer, x, NULL, NULL, 0);
	ext = X509V3_EXT_conf_nid(NULL, &ctx, nid, value);
	ok = ext && X509_add_ext(x, ext, -1) == 1;
	X509_EXTENSION_free(ext);
	return ok;
}
