/*
 * Keyed digests of blocks on top of OpenSSL. See gmac.h.
 */
#include "base/crypt/gmac.h"

#include <openssl/evp.h>

#include "base/mem.h"

void gmac_blocks(const uint8_t key[GMAC_KEY_LEN], const void *p, size_t n, size_t block,
		 uint8_t *ret)
{
	static const uint8_t nonce[12];
	EVP_CIPHER_CTX *c = EVP_CIPHER_CTX_new();
	bool ok = c && EVP_EncryptInit_ex(c, EVP_aes_128_gcm(), NULL, key, NULL) == 1;
	int len;

	for (size_t at = 0; ok && at < n; at += block, ret += GMAC_LEN)
		ok = EVP_EncryptInit_ex(c, NULL, NULL, NULL, nonce) == 1 &&
		     EVP_EncryptUpdate(c, NULL, &len, (const uint8_t *)p + at,
				       (int)MIN_OF(n - at, block)) == 1 &&
		     EVP_EncryptFinal_ex(c, ret, &len) == 1 &&
		     EVP_CIPHER_CTX_ctrl(c, EVP_CTRL_GCM_GET_TAG, GMAC_LEN, ret) == 1;
	if (!ok)
		abort(); /* out of memory */
	EVP_CIPHER_CTX_free(c);
}
