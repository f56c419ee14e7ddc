/*
 * Fuzzes the secret of a DNS provider. No accepted value may break out of a header or JSON string.
 *
 * Input: The credentials of a DNS provider
 * Runs in: `shoald`, as root
 * Covers: model/proxy/acme_dns.c:dns_credentials_*,key_*,provider_*,word_*,settings_*,line_*,is_*
 */
#include <assert.h>
#include <string.h>

#include "model/proxy/acme_dns.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	auto_dns_credentials c = {0};

	if (dns_credentials_read(&(struct bytes){(uint8_t *)(uintptr_t)data, size}, &c, NULL) ==
	    0) {
		const char *const values[] = {c.url,  c.subdomain, c.server,   c.port,
					      c.user, c.secret,    c.algorithm};

		assert(str_is_set(c.secret) && !c.url != !c.server);
		for (size_t i = 0; i < ARRAY_LEN(values); i++)
			for (const char *p = str_or_empty(values[i]); *p; p++)
				assert(*p > ' ' && *p <= '~' && !strchr("\"\\", *p));
	}
	return 0;
}
