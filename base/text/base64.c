/*
 * Base64. See base64.h.
 *
 * Decoding does not use OpenSSL: shoal-unpack needs it, and OpenSSL is slow to load.
 */
#include "base/text/base64.h"

#include <string.h>

#include <openssl/evp.h>

#include "base/mem.h"

char *base64_encode(const void *p, size_t n)
{
	char *ret = xcalloc(1, (n + 2) / 3 * 4 + 1);

	(void)EVP_EncodeBlock((unsigned char *)ret, p, (int)n);
	return ret;
}

char *base64_url_encode(const void *p, size_t n)
{
	char *ret = base64_encode(p, n);

	for (char *at = ret; *at; at++)
		*at = *at == '+' ? '-' : *at == '/' ? '_' : *at;
	return ret;
}

int base64_digit(char c)
{
	if (c >= 'A' && c <= 'Z')
		return c - 'A';
	if (c >= 'a' && c <= 'z')
		return c - 'a' + 26;
	if (c >= '0' && c <= '9')
		return c - '0' + 52;
	return c == '+' || c == '-' ? 62 : c == '/' || c == '_' ? 63 : -1;
}

char *base64_decode(const char *text, size_t *ret_n)
{
	size_t n = strcspn(text, "="), len = 0;
	char *ret = xcalloc(1, n + 1);
	unsigned bits = 0;

	for (size_t i = 0; i < n; i++) {
		int value = base64_digit(text[i]);

		if (value < 0 || n % 4 == 1) {
			mem_burn(ret, len);
			return NULL;
		}
		bits = bits << 6 | (unsigned)value;
		if (i % 4) /* each digit but the first of a group completes a byte */
			ret[len++] = (char)(bits >> (6 - 2 * (i % 4)));
	}
	*ret_n = len;
	return ret;
}
