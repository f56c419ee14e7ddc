/*
 * Deriving a key from a password. See password.h.
 */
#include "base/crypt/password.h"

#include <openssl/evp.h>
#include <string.h>

int password_stretch(const void *password, size_t n, const char *salt, uint8_t ret[SHA256_LEN],
		     struct err *e)
{
	return EVP_PBE_scrypt(password, n, (const uint8_t *)salt, strlen(salt), 32768, 8, 4,
			      64u << 20, ret, SHA256_LEN) == 1
		       ? 0
		       : err_set(e, -ENOMEM,
				 "cannot derive a key from the password: out of memory");
}
