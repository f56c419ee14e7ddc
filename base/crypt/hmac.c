/*
 * A struct hmac is OpenSSL's context, whose functions fail only without memory. See hmac.h.
 */
#include "base/crypt/hmac.h"

#include <openssl/evp.h>
#include <stdlib.h>

struct hmac *hmac_new(const void *key, size_t n)
{
	char digest[] = "SHA256";
	const OSSL_PARAM params[] = {OSSL_PARAM_construct_utf8_string("digest", digest, 0),
				     OSSL_PARAM_END};
	EVP_MAC *mac = EVP_MAC_fetch(NULL, "HMAC", NULL);
	EVP_MAC_CTX *context = mac ? EVP_MAC_CTX_new(mac) : NULL;

	if (!context || !EVP_MAC_init(context, key, n, params))
		abort();
	EVP_MAC_free(mac);
	return (struct hmac *)context;
}

void hmac_add(struct hmac *h, const void *p, size_t n)
{
	if (!EVP_MAC_update((EVP_MAC_CTX *)h, p, n))
		abort();
}

void hmac_finish(struct hmac *h, uint8_t ret[SHA256_LEN])
{
	if (!EVP_MAC_final((EVP_MAC_CTX *)h, ret, &(size_t){0}, SHA256_LEN))
		abort();
}

void hmac_free(struct hmac *h)
{
	EVP_MAC_CTX_free((EVP_MAC_CTX *)h);
}
