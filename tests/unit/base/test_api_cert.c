/*
 * Tests of base/crypt/api_cert.h: names, purposes, validity, and the separation from the swarm's
 * root.
 */
#include "unit/test.h"

#include "base/clock.h"
#include "base/crypt/api_cert.h"
#include "base/limits/crypt.h"

#define NOW_NS (1800000000 * NS_PER_SEC)

static int verify(struct cert *leaf, struct cert *root, int64_t at_ns, struct api_cert_trust *ret)
{
	return api_cert_verify(&(struct certs){&leaf, 1}, &(struct certs){&root, 1}, at_ns, ret,
			       NULL);
}

static struct cert *client_new(const struct api_signer *ca, int64_t expires_ns)
{
	const struct api_cert_token token = {"id", "ci", NOW_NS, expires_ns};
	auto_buf pem = BUF_INIT(LIMIT_PEM);
	struct err e = ERR_INIT;
	auto_pkey *key = NULL;
	auto_csr *csr = NULL;
	struct cert *cert = NULL;

	assert_ok(pkey_new(&key, &e), &e);
	assert_ok(csr_new(key, &pem, &e), &e);
	assert_ok(csr_read(pem.p, pem.len, &csr, &e), &e);
	assert_ok(api_cert_client(ca, csr, &token, &cert, &e), &e);
	return cert;
}

static void a_client_is_verified_until_its_token_expires(void **state)
{
	CLEANUP(api_signer_done) struct api_signer ca = {0}, other = {0};
	auto_cert *cert = NULL, *forever = NULL;
	struct api_cert_trust trust;
	struct err e = ERR_INIT;

	assert_ok(api_signer_new("swarm", &ca, &e), &e);
	assert_ok(api_signer_new("swarm", &other, &e), &e);
	cert = client_new(&ca, NOW_NS + 10 * NS_PER_SEC);
	assert_string_equal(cert_info(cert)->unit, "id");
	assert_int_equal(verify(cert, ca.cert, NOW_NS, &trust), 0);
	assert_memory_equal(trust.root_sha256, cert_info(ca.cert)->sha256, SHA256_LEN);
	assert_true(trust.until_ns == NOW_NS + 11 * NS_PER_SEC);
	assert_int_equal(verify(cert, ca.cert, trust.until_ns + NS_PER_SEC, &trust), -EKEYREJECTED);
	assert_int_equal(verify(cert, other.cert, NOW_NS, &trust), -EKEYREJECTED);
	forever = client_new(&ca, 0);
	assert_int_equal(verify(forever, ca.cert, 0, &trust), 0);
	assert_true(trust.until_ns == INT64_MAX);
}

static void a_server_certificate_is_no_client_and_no_node(void **state)
{
	char *names[] = {(char *)"example.test", (char *)"10.0.0.1", (char *)"a,DNS:b"};
	CLEANUP(api_signer_done) struct api_signer ca = {0};
	auto_cert *cert = NULL, *root = NULL;
	struct api_cert_trust trust;
	struct err e = ERR_INIT;
	auto_pkey *key = NULL;

	assert_ok(api_signer_new("swarm", &ca, &e), &e);
	assert_ok(pkey_new(&key, &e), &e);
	assert_int_equal(api_cert_server(&ca, key, names, 3, NOW_NS, &cert, NULL), -EINVAL);
	assert_ok(api_cert_server(&ca, key, names, 2, NOW_NS, &cert, &e), &e);
	assert_int_equal(verify(cert, ca.cert, NOW_NS, &trust), -EKEYREJECTED);
	assert_ok(cert_new_root(key, NOW_NS, &root, &e), &e);
	assert_int_equal(
		certs_verify(&(struct certs){&cert, 1}, &(struct certs){&root, 1}, NOW_NS, NULL),
		-EKEYREJECTED);
}

static void names_are_checked(void **state)
{
	static const char *const good[] = {"m1", "a_b.example.test", "*.example.test", "fd00::1"};
	static const char *const bad[] = {"",      "*",      "a.",    ".a", "a..b",
					  "a.*.b", "a:2376", "[::1]", "a b"};

	for (size_t i = 0; i < ARRAY_LEN(good); i++)
		assert_true(api_cert_name_is_valid(good[i]));
	for (size_t i = 0; i < ARRAY_LEN(bad); i++)
		assert_false(api_cert_name_is_valid(bad[i]));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(a_client_is_verified_until_its_token_expires),
		TEST(a_server_certificate_is_no_client_and_no_node),
		TEST(names_are_checked),
	};

	return RUN_TESTS(tests);
}
