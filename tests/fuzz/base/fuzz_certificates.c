/*
 * Fuzzes what Shoal reads from certificates, keys and signing requests.
 *
 * The input is a series of PEM labels, each followed by DER, because mutations of base64 rarely
 * change just one field. A site's certificate that a manager accepts must suit the proxy.
 *
 * Input: Certificates, keys and signing requests from nodes, clients and secrets
 * Runs in: `shoald`, as root
 * Covers: base/crypt/x509.c base/crypt/site_cert.c:*_read,site_cert_match,site_cert_issuer
 * Covers: agent/proxy/config/pem.c
 */
#include <ctype.h>

#include "agent/proxy/config/config_impl.h"
#include "base/crypt/secret_memory.h"
#include "base/crypt/site_cert.h"
#include "base/text/base64.h"
#include "fuzz/input.h"

#define NOW_NS 1800000000000000000LL
#define PEM_COLUMNS 64

static struct err e;

static void pem_write(struct fuzz_input in, struct buf *ret)
{
	while (in.n) {
		auto_free char *label = fuzz_line(&in);
		const struct fuzz_input der = fuzz_until(&in, "\n--\n");
		auto_free char *text = base64_encode(der.p, der.n);

		(void)buf_addf(ret, "-----BEGIN %s-----\n", label);
		for (size_t at = 0, n = strlen(text); at < n; at += PEM_COLUMNS)
			(void)buf_addf(ret, "%.*s\n", PEM_COLUMNS, text + at);
		(void)buf_addf(ret, "-----END %s-----\n", label);
	}
}

/* The names and the key, which the API shows, are never empty. */
static void parts_check(const struct cert *cert)
{
	__typeof__(cert_issuer_der) *const parts[] = {cert_issuer_der, cert_subject_der,
						      cert_public_key_der};
	const uint8_t *der;
	size_t n;

	for (size_t i = 0; i < ARRAY_LEN(parts); i++) {
		parts[i](cert, &der, &n);
		assert(n >= 2);
	}
}

static void chain_try(const char *pem, size_t n)
{
	auto_buf text = BUF_INIT(FUZZ_OUTPUT_MAX);
	const struct cert_info *info;
	auto_certs chain = {0};
	auto_cert *again = NULL;
	auto_pkey *key = NULL;
	struct certs root;

	if (!fuzz_accepted(certs_read(pem, n, &chain, &e), &e))
		return;
	info = cert_info(chain.v[0]);
	assert(info->role == CERT_ROLE_NONE || strcmp(info->unit, cert_role_text(info->role)) == 0);
	assert(cert_write(chain.v[0], &text, &e) == 0 &&
	       cert_read(text.p, text.len, &again, &e) == 0);
	assert(memcmp(info->sha256, cert_info(again)->sha256, SHA256_LEN) == 0);
	parts_check(again);
	root = (struct certs){&chain.v[chain.n - 1], 1};
	(void)fuzz_accepted(cert_timely(info, NOW_NS, &e), &e);
	(void)fuzz_accepted(cert_timely(info, 0, &e), &e);
	(void)fuzz_accepted(certs_verify(&chain, &root, NOW_NS, &e), &e);
	if (fuzz_accepted(api_cert_verify(&chain, &root, NOW_NS, &(struct api_cert_trust){0}, &e),
			  &e))
		assert(info->not_before_ns <= NOW_NS && NOW_NS <= info->not_after_ns);
	if (fuzz_accepted(pkey_read(pem, n, &key, &e), &e))
		(void)fuzz_accepted(cert_match(again, key, &e), &e);
}

static void site_try(const char *pem, size_t n)
{
	struct proxy_certificate sent = {.host = (char *)"www.example.com"};
	auto_free char *issuer = NULL;
	auto_site_cert site = {0};
	struct bytes file = {0};

	if (!fuzz_accepted(site_cert_read(pem, n, pem, n, &site, &e), &e)) {
		/* The proxy does not rely on the manager's check. */
		sent.chain = (char *)pem;
		sent.key = (struct bytes){(uint8_t *)pem, n};
		if (fuzz_accepted(proxy_pem_encode(&sent, &file, &e), &e))
			secret_free(file.p, file.n);
		return;
	}
	(void)fuzz_accepted(site_cert_timely(&site, NOW_NS, &e), &e);
	(void)site_cert_match(&site, sent.host);
	(void)site_cert_match(&site, "*.example.com");
	(void)site_cert_match(&site, "192.0.2.1");
	issuer = site_cert_issuer(&site);
	for (const char *p = issuer; *p; p++)
		assert(isprint((unsigned char)*p));
	sent.chain = site.chain.p;
	sent.key = (struct bytes){(uint8_t *)site.key.p, site.key.len};
	assert(proxy_pem_encode(&sent, &file, &e) == 0);
	secret_free(file.p, file.n);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	auto_buf pem = BUF_INIT(FUZZ_OUTPUT_MAX);
	auto_csr *request = NULL;

	pem_write((struct fuzz_input){(const char *)data, size}, &pem);
	chain_try(buf_text(&pem), pem.len);
	site_try(buf_text(&pem), pem.len);
	if (fuzz_accepted(csr_read(buf_text(&pem), pem.len, &request, &e), &e))
		assert(!csr_has_key(request, (const uint8_t[SHA256_LEN]){0}));
	return 0;
}
