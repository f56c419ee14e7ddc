/*
 * Issuing and verification of the API's certificates. See api_cert.h.
 */
#include "base/crypt/api_cert.h"

#include <arpa/inet.h>
#include <openssl/err.h>
#include <openssl/x509_vfy.h>
#include <openssl/x509v3.h>
#include <string.h>

#include "base/clock.h"
#include "base/crypt/cert_profile.h"
#include "base/id.h"
#include "base/limits/crypt.h"

#define LONG_AGO ((time_t)946684800)     /* 1 January 2000 */
#define NO_EXPIRY ((time_t)253402300799) /* RFC 5280, section 4.1.2.5 */
#define DNS_NAME_MAX 253
#define DNS_LABEL_MAX 63
#define DNS_CHARACTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_"
#define SECURITY_LEVEL 1 /* no MD5 or SHA-1 signatures, and no RSA keys below 1,024 bits */

static bool subject_add(X509 *x, const char *field, const char *text)
{
	return !text || X509_NAME_add_entry_by_txt(X509_get_subject_name(x), field, MBSTRING_UTF8,
						   (const uint8_t *)text, -1, -1, 0) == 1;
}

static bool profile_fill(X509 *x, X509 *issuer, const struct profile *p)
{
	uint64_t serial = random_u64() | 1ull << 63;
	bool ca = x == issuer;

	return X509_set_version(x, X509_VERSION_3) == 1 &&
	       ASN1_INTEGER_set_uint64(X509_get_serialNumber(x), serial) == 1 &&
	       ASN1_TIME_set(X509_getm_notBefore(x), p->from) &&
	       ASN1_TIME_set(X509_getm_notAfter(x), p->to) && X509_set_pubkey(x, p->key) == 1 &&
	       subject_add(x, "O", p->organization) && subject_add(x, "OU", p->unit) &&
	       subject_add(x, "CN", p->common_name) &&
	       X509_set_issuer_name(x, X509_get_subject_name(issuer)) == 1 &&
	       x509_extension_add(x, issuer, NID_basic_constraints,
				  ca ? "critical,CA:TRUE,pathlen:0" : "critical,CA:FALSE") &&
	       x509_extension_add(x, issuer, NID_key_usage,
				  ca ? "critical,keyCertSign,cRLSign"
				     : "critical,digitalSignature") &&
	       x509_extension_add(x, issuer, NID_subject_key_identifier, "hash") &&
	       x509_extension_add(x, issuer, NID_authority_key_identifier,
				  ca ? NULL : "keyid:always") &&
	       x509_extension_add(x, issuer, NID_ext_key_usage, p->purpose) &&
	       x509_extension_add(x, issuer, NID_subject_alt_name, p->names);
}

int profile_sign(const struct api_signer *ca, const struct profile *p, struct cert **ret,
		 struct err *e)
{
	X509 *x = X509_new();

	ERR_clear_error();
	if (!x || !profile_fill(x, ca->cert ? ca->cert->x : x, p) ||
	    X509_sign(x, ca->key->evp, EVP_sha256()) <= 0) {
		X509_free(x);
		return err_openssl(e, -EIO, "cannot issue the certificate \"%s\"", p->common_name);
	}
	return cert_wrap(x, ret, e);
}

int signer_new_named(const char *cluster_id, const char *name, struct api_signer *ret,
		     struct err *e)
{
	struct profile p = {
		.organization = cluster_id, .common_name = name, .from = LONG_AGO, .to = NO_EXPIRY};
	struct api_signer s = {0};
	int rc = pkey_new(&s.key, e);

	if (rc < 0)
		return rc;
	p.key = s.key->evp;
	rc = profile_sign(&s, &p, &s.cert, e);
	if (rc < 0)
		api_signer_done(&s);
	else
		*ret = s;
	return rc;
}

int api_signer_new(const char *cluster_id, struct api_signer *ret, struct err *e)
{
	return signer_new_named(cluster_id, "Shoal API CA", ret, e);
}

int api_signer_read(const char *cert, const void *key, size_t key_len, struct api_signer *ret,
		    struct err *e)
{
	struct api_signer s = {0};
	int rc = cert_read(cert, strlen(cert), &s.cert, e);

	if (rc == 0)
		rc = pkey_read(key, key_len, &s.key, e);
	if (rc < 0)
		api_signer_done(&s);
	else
		*ret = s;
	return rc;
}

void api_signer_done(struct api_signer *s)
{
	cert_unref(TAKE_PTR(s->cert));
	pkey_unref(TAKE_PTR(s->key));
}

bool name_is_address(const char *name)
{
	struct in6_addr any;

	return inet_pton(AF_INET, name, &any) == 1 || inet_pton(AF_INET6, name, &any) == 1;
}

bool api_cert_name_is_valid(const char *name)
{
	if (name_is_address(name))
		return true;
	if (strlen(name) > DNS_NAME_MAX)
		return false;
	if (strncmp(name, "*.", 2) == 0)
		name += 2;
	for (;;) {
		size_t n = strspn(name, DNS_CHARACTERS);

		if (n == 0 || n > DNS_LABEL_MAX || name[n] != '.')
			return n > 0 && n <= DNS_LABEL_MAX && name[n] == '\0';
		name += n + 1;
	}
}

int api_cert_server(const struct api_signer *ca, const struct pkey *key, char *const *names,
		    size_t n, int64_t now_ns, struct cert **ret, struct err *e)
{
	auto_buf text = BUF_INIT(LIMIT_PEM);
	struct profile p = {.common_name = "Shoal API server",
			    .key = key->evp,
			    .from = (now_ns - CERT_BACKDATE_NS) / NS_PER_SEC,
			    .to = (now_ns + API_CERT_SERVER_NS) / NS_PER_SEC,
			    .purpose = "serverAuth"};

	for (size_t i = 0; i < n; i++) {
		if (!api_cert_name_is_valid(names[i]))
			return err_set(e, -EINVAL, "invalid server name \"%.80s\"", names[i]);
		(void)buf_addf(&text, "%s%s:%s", i ? "," : "",
			       name_is_address(names[i]) ? "IP" : "DNS", names[i]);
	}
	if (buf_status(&text) < 0)
		return err_set(e, -EINVAL, "the server has too many names for one certificate");
	p.names = buf_text(&text);
	return profile_sign(ca, &p, ret, e);
}

int api_cert_client(const struct api_signer *ca, const struct csr *csr,
		    const struct api_cert_token *token, struct cert **ret, struct err *e)
{
	const struct profile p = {.organization = API_CERT_TOKEN_MARK,
				  .unit = token->id,
				  .common_name = token->name,
				  .key = csr->evp,
				  .from = (token->now_ns - CERT_BACKDATE_NS) / NS_PER_SEC,
				  .to = token->expires_ns ? token->expires_ns / NS_PER_SEC + 1
							  : NO_EXPIRY,
				  .purpose = "clientAuth"};

	return profile_sign(ca, &p, ret, e);
}

/* Verification */

static STACK_OF(X509) * certs_stack(const struct certs *c)
{
	STACK_OF(X509) *s = sk_X509_new_null();

	for (size_t i = 0; s && i < c->n; i++)
		(void)sk_X509_push(s, c->v[i]->x);
	return s;
}

static const struct cert_info *certs_info_of(const struct certs *c, const X509 *x)
{
	for (size_t i = 0; i < c->n; i++)
		if (X509_cmp(c->v[i]->x, x) == 0)
			return &c->v[i]->info;
	return NULL;
}

/* `built` is the verified path, whose members come from `chain` and end in one of `roots`. */
static void trust_fill(const STACK_OF(X509) * built, const struct certs *chain,
		       const struct certs *roots, struct api_cert_trust *ret)
{
	*ret = (struct api_cert_trust){.until_ns = INT64_MAX};
	for (int i = 0; i < sk_X509_num(built); i++) {
		const struct cert_info *info = certs_info_of(roots, sk_X509_value(built, i));

		if (info)
			memcpy(ret->root_sha256, info->sha256, SHA256_LEN);
		else
			info = certs_info_of(chain, sk_X509_value(built, i));
		ret->until_ns = MIN_OF(ret->until_ns, info ? info->not_after_ns : INT64_MIN);
	}
}

static void verify_configure(X509_VERIFY_PARAM *param, int64_t at_ns)
{
	(void)X509_VERIFY_PARAM_set_flags(param, X509_V_FLAG_PARTIAL_CHAIN);
	(void)X509_VERIFY_PARAM_set_purpose(param, X509_PURPOSE_SSL_CLIENT);
	X509_VERIFY_PARAM_set_auth_level(param, SECURITY_LEVEL);
	X509_VERIFY_PARAM_set_depth(param, LIMIT_CERTS);
	if (at_ns)
		X509_VERIFY_PARAM_set_time(param, (time_t)(at_ns / NS_PER_SEC));
	else
		(void)X509_VERIFY_PARAM_set_flags(param, X509_V_FLAG_NO_CHECK_TIME);
}

/* Lets anyExtendedKeyUsage stand for clientAuth (RFC 5280, section 4.2.1.12), as dockerd does. */
static int verify_any_usage(int ok, X509_STORE_CTX *ctx)
{
	X509 *x = X509_STORE_CTX_get_current_cert(ctx);

	if (ok || X509_STORE_CTX_get_error(ctx) != X509_V_ERR_INVALID_PURPOSE ||
	    X509_STORE_CTX_get_error_depth(ctx) != 0)
		return ok;
	return (X509_get_extension_flags(x) & (EXFLAG_XKUSAGE | EXFLAG_NSCERT)) == EXFLAG_XKUSAGE &&
	       (X509_get_extended_key_usage(x) & XKU_ANYEKU) &&
	       (X509_get_key_usage(x) & KU_DIGITAL_SIGNATURE);
}

int api_cert_verify(const struct certs *chain, const struct certs *roots, int64_t at_ns,
		    struct api_cert_trust *ret, struct err *e)
{
	STACK_OF(X509) *others = certs_stack(chain), *trusted = certs_stack(roots);
	X509_STORE_CTX *ctx = X509_STORE_CTX_new();
	int reason = X509_V_ERR_UNSPECIFIED;
	bool ok = chain->n > 0 && others && trusted && ctx &&
		  X509_STORE_CTX_init(ctx, NULL, chain->v[0]->x, others) == 1;

	if (ok) {
		X509_STORE_CTX_set0_trusted_stack(ctx, trusted);
		X509_STORE_CTX_set_verify_cb(ctx, verify_any_usage);
		verify_configure(X509_STORE_CTX_get0_param(ctx), at_ns);
		ok = X509_verify_cert(ctx) == 1;
		reason = X509_STORE_CTX_get_error(ctx);
	}
	if (ok)
		trust_fill(X509_STORE_CTX_get0_chain(ctx), chain, roots, ret);
	X509_STORE_CTX_free(ctx);
	sk_X509_free(others);
	sk_X509_free(trusted);
	ERR_clear_error();
	return ok ? 0
		  : err_set(e, -EKEYREJECTED, "the client certificate is not valid: %s",
			    X509_verify_cert_error_string(reason));
}
