/*
 * Parsing and verification of JSON Web Tokens. See jwt.h.
 *
 * The algorithms and the members of keys are those of RFC 7518, sections 3 and 6.
 */
#include "model/oidc/jwt.h"

#include <errno.h>
#include <stdbool.h>
#include <string.h>

#include <openssl/core_names.h>
#include <openssl/ec.h>
#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/param_build.h>
#include <openssl/rsa.h>

#include "base/limits/swarm/oidc.h"
#include "base/mem.h"
#include "base/table/json_cost.h"
#include "base/text/base64.h"

#define BASE64URL "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_"
#define VALUES_MAX 4096
#define COORDINATE_MAX 66
#define RSA_BITS_MIN 2048
/* These two keep a verification near a millisecond. */
#define RSA_BITS_MAX 8192
#define RSA_EXPONENT_BITS_MAX 32

static const struct jwt_algorithm {
	const char *name, *digest;
	const char *curve; /* NULL for RSA */
	size_t coordinate; /* in bytes */
	bool pss;
} algorithms[] = {
	{"RS256", "SHA256", NULL, 0, false},
	{"RS384", "SHA384", NULL, 0, false},
	{"RS512", "SHA512", NULL, 0, false},
	{"PS256", "SHA256", NULL, 0, true},
	{"PS384", "SHA384", NULL, 0, true},
	{"PS512", "SHA512", NULL, 0, true},
	{"ES256", "SHA256", "P-256", 32, false},
	{"ES384", "SHA384", "P-384", 48, false},
	{"ES512", "SHA512", "P-521", COORDINATE_MAX, false},
};

/* Parsing */

json_t *jwt_object_parse(const char *text, size_t len)
{
	json_auto_t *value = NULL;

	if (json_cost_check(text, len, VALUES_MAX, "JSON", NULL) == 0)
		value = json_loadb(text, len, JSON_REJECT_DUPLICATES, NULL);
	return json_is_object(value) ? json_incref(value) : NULL;
}

const char *jwt_text(const json_t *object, const char *name)
{
	return str_or_empty(json_string_value(json_object_get(object, name)));
}

/* Parses the part at `*at`, and advances past its dot. */
static json_t *jwt_part_parse(const char **at)
{
	size_t encoded_len = strspn(*at, BASE64URL), len = 0;
	auto_free char *encoded = xstrndup(*at, encoded_len);
	auto_free char *json = base64_decode(encoded, &len);

	if (!json || (*at)[encoded_len] != '.')
		return NULL;
	*at += encoded_len + 1;
	return jwt_object_parse(json, len);
}

int jwt_parse(const char *text, struct jwt *ret, struct err *e)
{
	if (strlen(text) > LIMIT_OIDC_JWT)
		return err_set(e, -EKEYREJECTED, "the identity token is larger than %u bytes",
			       LIMIT_OIDC_JWT);
	ret->text = text;
	ret->header = jwt_part_parse(&text);
	ret->claims = jwt_part_parse(&text);
	ret->signature = text;
	if (!ret->header || !ret->claims || text[strspn(text, BASE64URL)])
		return err_set(e, -EKEYREJECTED, "the identity token is not a JSON Web Token");
	if (!*text)
		return err_set(e, -EKEYREJECTED, "the identity token is not signed");
	if (json_object_get(ret->header, "crit"))
		return err_set(e, -EKEYREJECTED,
			       "the identity token needs an unsupported extension");
	for (size_t i = 0; i < ARRAY_LEN(algorithms); i++)
		if (strcmp(jwt_text(ret->header, "alg"), algorithms[i].name) == 0)
			ret->algorithm = &algorithms[i];
	if (!ret->algorithm)
		return err_set(
			e, -EKEYREJECTED,
			"the identity token's algorithm is neither RSA nor ECDSA with SHA-2");
	return 0;
}

void jwt_done(struct jwt *t)
{
	json_decref(t->header);
	json_decref(t->claims);
}

/* Keys */

static bool jwk_allows(const json_t *jwk, const char *member, const char *value)
{
	return !json_object_get(jwk, member) || strcmp(jwt_text(jwk, member), value) == 0;
}

static bool jwk_fits(const json_t *jwk, const struct jwt *t)
{
	const char *curve = t->algorithm->curve;

	return jwk_allows(t->header, "kid", jwt_text(jwk, "kid")) &&
	       jwk_allows(jwk, "use", "sig") && jwk_allows(jwk, "alg", t->algorithm->name) &&
	       strcmp(jwt_text(jwk, "kty"), curve ? "EC" : "RSA") == 0 &&
	       (!curve || strcmp(jwt_text(jwk, "crv"), curve) == 0);
}

static BIGNUM *jwk_number(const json_t *jwk, const char *member, int bits_min, int bits_max)
{
	size_t len = 0;
	auto_free char *bytes = base64_decode(jwt_text(jwk, member), &len);
	BIGNUM *n = bytes ? BN_bin2bn((const uint8_t *)bytes, (int)len, NULL) : NULL;

	if (n && BN_num_bits(n) >= bits_min && BN_num_bits(n) <= bits_max)
		return n;
	BN_free(n);
	return NULL;
}

static OSSL_PARAM *jwk_rsa_params(const json_t *jwk, OSSL_PARAM_BLD *build)
{
	BIGNUM *n = jwk_number(jwk, "n", RSA_BITS_MIN, RSA_BITS_MAX);
	BIGNUM *exponent = jwk_number(jwk, "e", 2, RSA_EXPONENT_BITS_MAX);
	OSSL_PARAM *params = NULL;

	if (n && exponent && OSSL_PARAM_BLD_push_BN(build, OSSL_PKEY_PARAM_RSA_N, n) &&
	    OSSL_PARAM_BLD_push_BN(build, OSSL_PKEY_PARAM_RSA_E, exponent))
		params = OSSL_PARAM_BLD_to_param(build);
	BN_free(n);
	BN_free(exponent);
	return params;
}

static OSSL_PARAM *jwk_ec_params(const json_t *jwk, const struct jwt_algorithm *a,
				 OSSL_PARAM_BLD *build)
{
	uint8_t point[1 + 2 * COORDINATE_MAX] = {POINT_CONVERSION_UNCOMPRESSED};
	int size = (int)a->coordinate;
	BIGNUM *x = jwk_number(jwk, "x", 1, 8 * size), *y = jwk_number(jwk, "y", 1, 8 * size);
	OSSL_PARAM *params = NULL;

	if (x && y && BN_bn2binpad(x, point + 1, size) == size &&
	    BN_bn2binpad(y, point + 1 + size, size) == size &&
	    OSSL_PARAM_BLD_push_utf8_string(build, OSSL_PKEY_PARAM_GROUP_NAME, a->curve, 0) &&
	    OSSL_PARAM_BLD_push_octet_string(build, OSSL_PKEY_PARAM_PUB_KEY, point,
					     1 + 2 * a->coordinate))
		params = OSSL_PARAM_BLD_to_param(build);
	BN_free(x);
	BN_free(y);
	return params;
}

/* Returns NULL for a malformed or weak key. OpenSSL checks that a point is on its curve. */
static EVP_PKEY *jwk_import(const json_t *jwk, const struct jwt_algorithm *a)
{
	EVP_PKEY_CTX *ctx = EVP_PKEY_CTX_new_from_name(NULL, a->curve ? "EC" : "RSA", NULL);
	OSSL_PARAM_BLD *build = OSSL_PARAM_BLD_new();
	OSSL_PARAM *params = NULL;
	EVP_PKEY *key = NULL;

	if (ctx && build)
		params = a->curve ? jwk_ec_params(jwk, a, build) : jwk_rsa_params(jwk, build);
	if (params && EVP_PKEY_fromdata_init(ctx) == 1 &&
	    EVP_PKEY_fromdata(ctx, &key, EVP_PKEY_PUBLIC_KEY, params) != 1)
		EVP_PKEY_free(TAKE_PTR(key));
	OSSL_PARAM_free(params);
	OSSL_PARAM_BLD_free(build);
	EVP_PKEY_CTX_free(ctx);
	return key;
}

/* Signatures */

static bool jwt_digest_verify(const struct jwt *t, EVP_PKEY *key, const uint8_t *signature,
			      size_t len)
{
	EVP_MD_CTX *md = EVP_MD_CTX_new();
	EVP_PKEY_CTX *ctx = NULL;
	bool ok = md && EVP_DigestVerifyInit_ex(md, &ctx, t->algorithm->digest, NULL, NULL, key,
						NULL) == 1;

	if (ok && t->algorithm->pss)
		ok = EVP_PKEY_CTX_set_rsa_padding(ctx, RSA_PKCS1_PSS_PADDING) > 0 &&
		     EVP_PKEY_CTX_set_rsa_pss_saltlen(ctx, RSA_PSS_SALTLEN_DIGEST) > 0;
	ok = ok && EVP_DigestVerify(md, signature, len, (const uint8_t *)t->text,
				    (size_t)(t->signature - t->text) - 1) == 1;
	EVP_MD_CTX_free(md);
	return ok;
}

/* The token has R and S side by side, and OpenSSL expects them in DER. */
static bool jwt_ecdsa_verify(const struct jwt *t, EVP_PKEY *key, const uint8_t *signature)
{
	int size = (int)t->algorithm->coordinate, len;
	ECDSA_SIG *pair = ECDSA_SIG_new();
	uint8_t *der = NULL;
	bool ok;

	if (!pair || !ECDSA_SIG_set0(pair, BN_bin2bn(signature, size, NULL),
				     BN_bin2bn(signature + size, size, NULL)))
		abort(); /* out of memory */
	len = i2d_ECDSA_SIG(pair, &der);
	ok = len > 0 && jwt_digest_verify(t, key, der, (size_t)len);
	OPENSSL_clear_free(der, len > 0 ? (size_t)len : 0);
	ECDSA_SIG_free(pair);
	return ok;
}

static bool jwt_signature_is_valid(const struct jwt *t, EVP_PKEY *key)
{
	size_t len = 0;
	uint8_t *signature = (uint8_t *)base64_decode(t->signature, &len);
	bool ok;

	if (!signature)
		return false;
	if (t->algorithm->curve)
		ok = len == 2 * t->algorithm->coordinate && jwt_ecdsa_verify(t, key, signature);
	else
		ok = jwt_digest_verify(t, key, signature, len);
	mem_burn(signature, strlen(t->signature));
	return ok;
}

/* An issuer with several keys must name one (OpenID Connect Core, section 10.1). */
int jwt_verify(const struct jwt *t, const json_t *key_set, struct err *e)
{
	const json_t *keys = json_object_get(key_set, "keys");
	EVP_PKEY *key;
	size_t i = 0;
	int rc = 0;

	while (i < json_array_size(keys) && !jwk_fits(json_array_get(keys, i), t))
		i++;
	if (i == json_array_size(keys))
		return err_set(e, -ENOKEY,
			       "the issuer has no key with the identity token's key ID for %s",
			       t->algorithm->name);
	key = jwk_import(json_array_get(keys, i), t->algorithm);
	if (!key)
		rc = err_set(
			e, -EKEYREJECTED,
			"the issuer's key is malformed, or is an RSA key outside %d to %d bits",
			RSA_BITS_MIN, RSA_BITS_MAX);
	else if (!jwt_signature_is_valid(t, key))
		rc = err_set(e, -EKEYREJECTED, "the identity token's signature is wrong");
	EVP_PKEY_free(key);
	ERR_clear_error();
	return rc;
}
