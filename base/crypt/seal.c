/*
 * Encryption and decryption of records. See seal.h; the key file is handled in seal_key.c.
 */
#include "base/crypt/seal.h"

#include <openssl/evp.h>
#include <openssl/kdf.h>
#include <openssl/core_names.h>
#include <openssl/params.h>
#include <string.h>

#include "base/crypt/seal_impl.h"
#include "base/frame.h"
#include "base/id.h"
#include "base/limits/swarm/autolock.h"
#include "base/mem.h"

#define SEAL_VERSION 1
#define SEAL_SALT 12
#define SEAL_TAG 16
#define SEAL_NONCE 12
#define SEAL_TEXT_MAX (1u << 30)

struct sealer {
	struct seal_key *key;
	EVP_CIPHER *cipher;
	EVP_CIPHER_CTX *seal; /* keyed with this sealer's derived key */
	EVP_CIPHER_CTX *open; /* keyed for the most recently decrypted record */
	uint8_t salt[SEAL_SALT], open_salt[SEAL_SALT];
	uint8_t open_number; /* of the data key in `open`; 0: none */
	uint64_t counter;
};

static struct seal_key *key_alloc(void)
{
	struct seal_key *k = xcalloc(1, sizeof *k);

	k->refs = 1;
	k->bytes = secret_new(SEAL_KEY_LEN);
	k->number = SEAL_FIRST_NUMBER;
	return k;
}

struct seal_key *seal_key_new(void)
{
	struct seal_key *k = key_alloc();

	random_bytes(k->bytes, SEAL_KEY_LEN);
	return k;
}

struct seal_key *seal_key_from(const uint8_t *bytes)
{
	struct seal_key *k = key_alloc();

	memcpy(k->bytes, bytes, SEAL_KEY_LEN);
	return k;
}

struct seal_key *seal_key_ref(struct seal_key *k)
{
	__atomic_add_fetch(&k->refs, 1, __ATOMIC_RELAXED);
	return k;
}

void seal_key_unref(struct seal_key *k)
{
	while (k && __atomic_sub_fetch(&k->refs, 1, __ATOMIC_ACQ_REL) == 0) {
		struct seal_key *predecessor = k->predecessor;

		secret_free(k->bytes, SEAL_KEY_LEN);
		free(k);
		k = predecessor;
	}
}

struct seal_key *seal_key_next(struct seal_key *k)
{
	struct seal_key *next;
	unsigned count = 1;

	for (const struct seal_key *at = k->predecessor; at; at = at->predecessor)
		count++;
	if (count >= LIMIT_SEAL_KEYS)
		return NULL;
	next = seal_key_new();
	next->number = (uint8_t)(k->number % UINT8_MAX + 1);
	next->predecessor = seal_key_ref(k);
	return next;
}

struct seal_key *seal_key_alone(const struct seal_key *k)
{
	struct seal_key *copy = seal_key_from(k->bytes);

	copy->number = k->number;
	return copy;
}

bool seal_key_has_predecessor(const struct seal_key *k)
{
	return k->predecessor != NULL;
}

bool seal_key_equal(const struct seal_key *a, const struct seal_key *b)
{
	return a->number == b->number && secret_equal(a->bytes, b->bytes, SEAL_KEY_LEN);
}

/* Derives a record key from the data key and a salt with HKDF-SHA-256. */
static int key_derive(const struct seal_key *k, const uint8_t *salt, uint8_t *ret)
{
	static const char label[] = "shoal seal 1";
	EVP_KDF *kdf = EVP_KDF_fetch(NULL, "HKDF", NULL);
	EVP_KDF_CTX *ctx = kdf ? EVP_KDF_CTX_new(kdf) : NULL;
	char digest[] = "SHA256";
	OSSL_PARAM params[] = {
		OSSL_PARAM_construct_utf8_string(OSSL_KDF_PARAM_DIGEST, digest, 0),
		OSSL_PARAM_construct_octet_string(OSSL_KDF_PARAM_KEY, k->bytes, SEAL_KEY_LEN),
		OSSL_PARAM_construct_octet_string(OSSL_KDF_PARAM_SALT, (void *)salt, SEAL_SALT),
		OSSL_PARAM_construct_octet_string(OSSL_KDF_PARAM_INFO, (void *)label,
						  sizeof label - 1),
		OSSL_PARAM_construct_end(),
	};
	bool ok = ctx && EVP_KDF_derive(ctx, ret, SEAL_KEY_LEN, params) == 1;

	EVP_KDF_CTX_free(ctx);
	EVP_KDF_free(kdf);
	return ok ? 0 : -EIO;
}

/* Keys `ctx` for records with this salt. */
static int key_schedule(struct sealer *s, EVP_CIPHER_CTX *ctx, const struct seal_key *k,
			const uint8_t *salt, int seal)
{
	uint8_t *key = secret_new(SEAL_KEY_LEN);
	int rc = key_derive(k, salt, key);

	if (rc == 0 && EVP_CipherInit_ex2(ctx, s->cipher, key, NULL, seal, NULL) != 1)
		rc = -EIO;
	secret_free(key, SEAL_KEY_LEN);
	return rc;
}

int sealer_new(struct seal_key *k, struct sealer **ret, struct err *e)
{
	struct sealer *s = xcalloc(1, sizeof *s);

	s->key = seal_key_ref(k);
	s->cipher = EVP_CIPHER_fetch(NULL, "AES-256-GCM", NULL);
	s->seal = EVP_CIPHER_CTX_new();
	s->open = EVP_CIPHER_CTX_new();
	random_bytes(s->salt, SEAL_SALT);
	if (!s->cipher || !s->seal || !s->open || key_schedule(s, s->seal, k, s->salt, 1) < 0) {
		sealer_free(s);
		return err_set(e, -EIO, "cannot initialize AES-256-GCM in OpenSSL");
	}
	*ret = s;
	return 0;
}

void sealer_free(struct sealer *s)
{
	if (!s)
		return;
	EVP_CIPHER_CTX_free(s->seal);
	EVP_CIPHER_CTX_free(s->open);
	EVP_CIPHER_free(s->cipher);
	seal_key_unref(s->key);
	free(s);
}

/* The nonce is the header's counter, which is unique under the key derived from its salt. */
static void nonce_of(const uint8_t *header, uint8_t ret[SEAL_NONCE])
{
	memcpy(ret, header + 4 + SEAL_SALT, 8);
	memset(ret + 8, 0, SEAL_NONCE - 8);
}

static bool feed_ad(EVP_CIPHER_CTX *ctx, const uint8_t *header, const void *ad, size_t ad_len)
{
	int n;

	return EVP_CipherUpdate(ctx, NULL, &n, header, SEAL_HEADER) == 1 &&
	       (ad_len == 0 || EVP_CipherUpdate(ctx, NULL, &n, ad, (int)ad_len) == 1);
}

int seal_record(struct sealer *s, const void *ad, size_t ad_len, const void *plain, size_t n,
		uint8_t *ret)
{
	uint8_t nonce[SEAL_NONCE];
	int done = 0;

	if (n > SEAL_TEXT_MAX || ad_len > SEAL_TEXT_MAX)
		return -EMSGSIZE;
	ret[0] = SEAL_VERSION;
	ret[1] = s->key->number;
	le16_put(ret + 2, 0);
	memcpy(ret + 4, s->salt, SEAL_SALT);
	le64_put(ret + 4 + SEAL_SALT, s->counter++);
	nonce_of(ret, nonce);
	if (EVP_CipherInit_ex2(s->seal, NULL, NULL, nonce, 1, NULL) != 1 ||
	    !feed_ad(s->seal, ret, ad, ad_len) ||
	    (n && EVP_CipherUpdate(s->seal, ret + SEAL_HEADER, &done, plain, (int)n) != 1) ||
	    EVP_CipherFinal_ex(s->seal, ret + SEAL_HEADER + done, &done) != 1 ||
	    EVP_CIPHER_CTX_ctrl(s->seal, EVP_CTRL_AEAD_GET_TAG, SEAL_TAG, ret + SEAL_HEADER + n) !=
		    1)
		return -EIO;
	return 0;
}

/* Logs are read in the order they were written, so the salt rarely changes between records. */
static int open_prepare(struct sealer *s, uint8_t number, const uint8_t *salt)
{
	const struct seal_key *k = s->key;

	while (k && k->number != number)
		k = k->predecessor;
	if (!k)
		return -ENOKEY;
	if (s->open_number == number && memcmp(s->open_salt, salt, SEAL_SALT) == 0)
		return 0;
	s->open_number = key_schedule(s, s->open, k, salt, 0) == 0 ? number : 0;
	memcpy(s->open_salt, salt, SEAL_SALT);
	return s->open_number ? 0 : -EIO;
}

int seal_open(struct sealer *s, const void *ad, size_t ad_len, const void *encrypted, size_t n,
	      uint8_t *ret)
{
	const uint8_t *p = encrypted;
	uint8_t nonce[SEAL_NONCE], tag[SEAL_TAG];
	size_t len = n - SEAL_OVERHEAD;
	int done = 0;

	if (n < SEAL_OVERHEAD || len > SEAL_TEXT_MAX || ad_len > SEAL_TEXT_MAX)
		return -EBADMSG;
	memcpy(tag, p + n - SEAL_TAG, SEAL_TAG);
	nonce_of(p, nonce);
	if (p[0] != SEAL_VERSION || le16_get(p + 2) != 0 || open_prepare(s, p[1], p + 4) < 0 ||
	    EVP_CipherInit_ex2(s->open, NULL, NULL, nonce, 0, NULL) != 1 ||
	    !feed_ad(s->open, p, ad, ad_len) ||
	    (len && EVP_CipherUpdate(s->open, ret, &done, p + SEAL_HEADER, (int)len) != 1) ||
	    EVP_CIPHER_CTX_ctrl(s->open, EVP_CTRL_AEAD_SET_TAG, SEAL_TAG, tag) != 1 ||
	    EVP_CipherFinal_ex(s->open, ret + done, &done) != 1) {
		if (len)
			explicit_bzero(ret, len);
		return -EBADMSG;
	}
	return 0;
}
