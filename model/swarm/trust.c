/*
 * Roots, issuers and trust digests. See trust.h.
 */
#include "model/swarm/trust.h"

#include <string.h>

#include "base/crypt/secret_memory.h"
#include "base/crypt/x509.h"
#include "base/mem.h"
#include "model/value/token.h"

#define PEM_BEGIN "-----BEGIN "

const char *trust_issuer(const struct cluster *c)
{
	return str_or_empty(c->rotation ? c->rotation->cert : c->root_cert);
}

const struct bytes *trust_issuer_key(const struct cluster *c)
{
	return c->rotation ? &c->rotation->key : &c->root_key;
}

char *trust_roots(const struct cluster *c)
{
	return xasprintf("%s%s", str_or_empty(c->root_cert), c->rotation ? trust_issuer(c) : "");
}

/* Returns what follows the first certificate of a PEM text. */
static const char *pem_rest(const char *pem)
{
	const char *first = strstr(pem, PEM_BEGIN);
	const char *second = first ? strstr(first + 1, PEM_BEGIN) : NULL;

	return second ? second : pem + strlen(pem);
}

static void digest_compute(const char *roots, const char *cross, uint8_t ret[SHA256_LEN])
{
	auto_free char *text = xasprintf("%s/%s", roots, cross);

	crypto_sha256(text, strlen(text), ret);
}

void trust_digest(const struct cluster *c, uint8_t ret[SHA256_LEN])
{
	auto_free char *roots = trust_roots(c);

	digest_compute(roots, c->rotation ? str_or_empty(c->rotation->cross) : "", ret);
}

void trust_digest_of(const char *roots, const char *chain, uint8_t ret[SHA256_LEN])
{
	digest_compute(roots, pem_rest(chain), ret);
}

bool trust_same(const struct cluster *a, const struct cluster *b)
{
	uint8_t digests[2][SHA256_LEN];

	trust_digest(a, digests[0]);
	trust_digest(b, digests[1]);
	return memcmp(digests[0], digests[1], SHA256_LEN) == 0;
}

bool trust_is(const struct bytes *reported, const uint8_t digest[SHA256_LEN])
{
	return reported->n == SHA256_LEN && memcmp(reported->p, digest, SHA256_LEN) == 0;
}

void node_trust_forget(struct node *n)
{
	free(n->description.trust.p);
	n->description.trust = (struct bytes){0};
}

/* ---- TLSInfo ---- */

static void issuer_describe(const struct cert *issuer, struct tls_info *ret)
{
	const uint8_t *p;
	size_t n;

	cert_subject_der(issuer, &p, &n);
	ret->issuer_subject = (struct bytes){xmemdup(p, n), n};
	cert_public_key_der(issuer, &p, &n);
	ret->issuer_public_key = (struct bytes){xmemdup(p, n), n};
}

void trust_describe(const struct cluster *c, struct tls_info *ret)
{
	auto_cert *issuer = NULL;

	if (cert_read(trust_issuer(c), strlen(trust_issuer(c)), &issuer, NULL) < 0)
		return;
	ret->trust_root = xstrdup(c->root_cert);
	issuer_describe(issuer, ret);
}

/* Prefers the root to its cross-signed copy, whose subject an external CA may have re-encoded. */
static const struct cert *issuer_find(const struct certs *roots, const struct certs *chain)
{
	const struct certs leaf = {chain->v, 1};

	if (roots->n == 1 && chain->n == 1)
		return roots->v[0];
	for (size_t i = 0; i < roots->n; i++)
		if (certs_verify(&leaf, &(struct certs){&roots->v[i], 1},
				 cert_info(leaf.v[0])->not_before_ns, NULL) == 0)
			return roots->v[i];
	return chain->n > 1 ? chain->v[1] : roots->v[0];
}

void trust_describe_node(const char *roots, const char *chain, struct tls_info *ret)
{
	auto_certs trusted = {0}, own = {0};

	if (certs_read(roots, strlen(roots), &trusted, NULL) < 0 ||
	    certs_read(chain, strlen(chain), &own, NULL) < 0)
		return;
	ret->trust_root = xstrndup(roots, (size_t)(pem_rest(roots) - roots));
	issuer_describe(issuer_find(&trusted, &own), ret);
}

/* ---- External CAs ---- */

bool trust_external_signs(const struct cluster *c, const struct external_ca *ca, const char *root)
{
	const char *own = str_is_set(ca->cert) ? ca->cert : c->root_cert;
	auto_cert *a = NULL;
	auto_cert *b = NULL;

	if (strcmp(own, root) == 0)
		return true;
	/* The operator's PEM may differ from ours in comments and line endings. */
	return cert_read(own, strlen(own), &a, NULL) == 0 &&
	       cert_read(root, strlen(root), &b, NULL) == 0 &&
	       memcmp(cert_info(a)->sha256, cert_info(b)->sha256, SHA256_LEN) == 0;
}

static void externals_select(const struct cluster *c, const char *root, bool signing,
			     struct external_cas *ret)
{
	auto_external_cas all = {0};

	if (external_cas_read(c->spec.ca.external, &all, NULL) < 0)
		return; /* validated before it was stored */
	LIST_EACH (ca, &all.list)
		if (trust_external_signs(c, ca, root) == signing)
			table_copy(&external_ca_table, LIST_ADD(&ret->list), ca);
}

void trust_externals(const struct cluster *c, const char *root, struct external_cas *ret)
{
	externals_select(c, root, true, ret);
}

void trust_externals_drop(struct cluster *c, const char *root)
{
	auto_external_cas others = {0};

	externals_select(c, root, false, &others);
	free(c->spec.ca.external);
	c->spec.ca.external = external_cas_write(&others);
}

/* ---- Finishing a rotation ---- */

static void token_replace(char **token, const struct cert *root, const uint8_t *secret)
{
	char text[TOKEN_TEXT_LEN + 1];
	struct join_token t;

	memcpy(t.root_sha256, cert_info(root)->sha256, SHA256_LEN);
	memcpy(t.secret, secret, TOKEN_SECRET_LEN);
	join_token_format(&t, text);
	str_set(token, text);
	explicit_bzero(&t, sizeof t);
	explicit_bzero(text, sizeof text);
}

int trust_switch(struct cluster *c, const uint8_t random[SHA256_LEN], struct err *e)
{
	auto_cert *root = NULL;
	int rc = cert_read(trust_issuer(c), strlen(trust_issuer(c)), &root, e);

	_Static_assert(2 * TOKEN_SECRET_LEN <= SHA256_LEN, "two secrets fit in `random`");
	if (rc < 0)
		return rc;
	trust_externals_drop(c, c->root_cert);
	str_set(&c->root_cert, c->rotation->cert);
	secret_free(c->root_key.p, c->root_key.n);
	c->root_key = c->rotation->key;
	c->rotation->key = (struct bytes){0};
	table_free(&root_rotation_table, TAKE_PTR(c->rotation));
	token_replace(&c->tokens.worker, root, random);
	token_replace(&c->tokens.manager, root, random + TOKEN_SECRET_LEN);
	return 0;
}
