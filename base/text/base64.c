/*
 * Base64 on top of OpenSSL. See base64.h.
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

char *base64_decode(const char *text, size_t *ret_n)
{
	size_t n = strcspn(text, "="), padded = (n + 3) / 4 * 4;
	char *ret = xcalloc(1, padded + 1);
	int len;

	for (size_t i = 0; i < padded; i++)
		ret[i] = i >= n ? '=' : text[i] == '-' ? '+' : text[i] == '_' ? '/' : text[i];
	/* Reject whitespace: OpenSSL skips it at either end, which would shift the output. */
	len = n % 4 == 1 || strpbrk(ret, " \t\r\n")
		      ? -1
		      : EVP_DecodeBlock((unsigned char *)ret, (unsigned char *)ret, (int)padded);
	if (len < 0) {
		mem_burn(ret, padded);
		return NULL;
	}
	*ret_n = (size_t)len - (padded - n); /* the padding was decoded as zeros */
	ret[*ret_n] = '\0';
	return ret;
}
