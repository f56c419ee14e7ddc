/*
 * Fuzzes the ACME client with a CA's responses, one "STATUS BODY" on each line.
 *
 * It must request only HTTPS URLs, publish only base64url tokens, and report printable errors.
 * The input's size selects whether an earlier order is resumed.
 *
 * Input: The responses of an ACME certificate authority
 * Runs in: `shoald`, as root
 * Covers: manager/acme/client.c
 */
#include <assert.h>
#include <string.h>

#include "manager/acme/client.h"
#include "manager/acme/jws.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	static const struct acme_settings settings = {.directory = (char *)"https://ca.test"};
	static struct acme account;
	struct certificate certificate = {.host = (char *)"example.com"};
	auto_free char *text = xstrndup((const char *)data, size);
	struct acme_client c = {0};
	struct http_fetch f;

	if (!account.key.n && key_bytes_write(&account.key, NULL, NULL) < 0)
		abort();
	account.url = certificate.order = size % 4 == 1 ? settings.directory : NULL;
	certificate.order_key = account.key;
	acme_client_init(&c, &settings, &account, &certificate, 0);
	for (char *rest = text; rest && acme_client_request(&c, &f);) {
		struct http_fetched r = {.location = settings.directory, .nonce = (char *)"n"};

		assert(strncmp(f.url, "https://", 8) == 0 && !strpbrk(f.url, " \r\n"));
		free(f.body);
		if (c.state == ACME_DIRECTORY) /* The second line is the response to newNonce. */
			r.nonce = NULL;
		r.status = (int)(strtol(strsep(&rest, "\n"), &r.body.p, 10) % 1000);
		r.body.len = strlen(r.body.p);
		acme_client_respond(&c, &r, NULL, 0);
		assert(!c.token || !c.token[strspn(c.token, BASE64URL_ALPHABET)]);
	}
	assert(c.state != ACME_DONE && (c.state == ACME_FAILED) == (c.failure != CERTIFICATE_OK));
	for (const char *p = str_or_empty(c.error); *p; p++)
		assert(*p >= ' ' && *p <= '~');
	acme_client_done(&c);
	return 0;
}
