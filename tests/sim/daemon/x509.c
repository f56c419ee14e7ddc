/*
 * Keys and certificates without cryptography, replacing base/crypt/x509*.c.
 *
 * A certificate is plain text that names its key and its issuer's key. Names, roles, validity
 * periods and issuers are verified as in the product. Nothing in the simulation forges
 * certificates.
 */
#include "base/crypt/x509_ca.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/clock.h"
#include "base/id.h"
#include "base/mem.h"

#define KEY_LEN 16 /* hex characters */
#define BEGIN(what) "-----BEGIN " what "-----\n"
#define END(what) "\n-----END " what "-----\n"

struct pkey {
	int refs;
	char id[KEY_LEN + 1];
};

struct csr {
	char key[KEY_LEN + 1];
};

struct cert {
	int refs;
	struct cert_info info;
	char key[KEY_LEN + 1];    /* the subject's key */
	char issuer[KEY_LEN + 1]; /* the key that signed it */
};

const char *cert_role_text(enum cert_role role)
{
	static const char *const texts[] = {"", "swarm-worker", "swarm-manager"};

	return texts[role];
}

/* ---- Keys ---- */

static struct pkey *key_wrap(const char *id)
{
	struct pkey *k = xcalloc(1, sizeof *k);

	k->refs = 1;
	memcpy(k->id, id, KEY_LEN);
	return k;
}

int pkey_new(struct pkey **ret, struct err *e)
{
	uint8_t bytes[KEY_LEN / 2];
	char id[KEY_LEN + 1];

	random_bytes(bytes, sizeof bytes);
	hex_encode(bytes, sizeof bytes, id);
	*ret = key_wrap(id);
	return 0;
}

/* Returns the text after the `begin` line, or NULL if there is none. */
static const char *body_find(const char *text, size_t n, const char *begin)
{
	const char *at = memmem(text, n, begin, strlen(begin));

	at = at ? at + strlen(begin) : NULL;
	return at && (size_t)(text + n - at) >= KEY_LEN ? at : NULL;
}

int pkey_read(const char *pem, size_t n, struct pkey **ret, struct err *e)
{
	const char *body = body_find(pem, n, BEGIN("PRIVATE KEY"));

	if (!body)
		return err_set(e, -EINVAL, "invalid PEM private key");
	*ret = key_wrap(body);
	return 0;
}

int pkey_read_ca(const char *pem, size_t n, struct pkey **ret, struct err *e)
{
	return pkey_read(pem, n, ret, e);
}

int pkey_write(const struct pkey *k, struct buf *ret, struct err *e)
{
	if (buf_addf(ret, BEGIN("PRIVATE KEY") "%s" END("PRIVATE KEY"), k->id) < 0)
		return err_set(e, -EMSGSIZE, "the private key does not fit in the buffer");
	return 0;
}

void pkey_unref(struct pkey *k)
{
	if (k && --k->refs == 0)
		free(k);
}

void pkey_unref_at(struct pkey **k)
{
	pkey_unref(*k);
}

void buf_burn(struct buf *b)
{
	buf_done(b);
}

/* ---- Certificate requests ---- */

int csr_new(const struct pkey *k, struct buf *ret, struct err *e)
{
	if (buf_addf(ret, BEGIN("CERTIFICATE REQUEST") "%s" END("CERTIFICATE REQUEST"), k->id) < 0)
		return err_set(e, -EMSGSIZE, "the request does not fit");
	return 0;
}

int csr_new_cross(const struct pkey *k, const struct cert *root, struct buf *ret, struct err *e)
{
	return csr_new(k, ret, e);
}

int csr_read(const char *pem, size_t n, struct csr **ret, struct err *e)
{
	const char *body = body_find(pem, n, BEGIN("CERTIFICATE REQUEST"));

	if (!body)
		return err_set(e, -EINVAL, "invalid PEM certificate request");
	*ret = xcalloc(1, sizeof **ret);
	memcpy((*ret)->key, body, KEY_LEN);
	return 0;
}

bool csr_has_key(const struct csr *r, const uint8_t key_sha256[SHA256_LEN])
{
	uint8_t digest[SHA256_LEN];

	crypto_sha256(r->key, KEY_LEN, digest);
	return memcmp(digest, key_sha256, SHA256_LEN) == 0;
}

void csr_free(struct csr *r)
{
	free(r);
}

void csr_free_at(struct csr **r)
{
	csr_free(*r);
}

/* ---- Certificates ---- */

static void cert_text(const struct cert *c, char *ret, size_t size)
{
	const struct cert_info *i = &c->info;

	(void)snprintf(ret, size, "%s %s %s %s %s %" PRId64 " %" PRId64, c->key, c->issuer,
		       i->common_name, i->unit[0] ? i->unit : "-",
		       i->organization[0] ? i->organization : "-", i->not_before_ns,
		       i->not_after_ns);
}

/* Times are rounded down to whole seconds, as in real certificates. */
static struct cert *cert_make(const char *key, const char *issuer, const char *name,
			      enum cert_role role, const char *cluster, int64_t from, int64_t to)
{
	struct cert *c = xcalloc(1, sizeof *c);
	char text[512];

	c->refs = 1;
	memcpy(c->key, key, KEY_LEN);
	memcpy(c->issuer, issuer, KEY_LEN);
	(void)snprintf(c->info.common_name, sizeof c->info.common_name, "%s", name);
	(void)snprintf(c->info.unit, sizeof c->info.unit, "%s", cert_role_text(role));
	(void)snprintf(c->info.organization, sizeof c->info.organization, "%s", cluster);
	c->info.role = role;
	c->info.not_before_ns = from / NS_PER_SEC * NS_PER_SEC;
	c->info.not_after_ns = to / NS_PER_SEC * NS_PER_SEC;
	cert_text(c, text, sizeof text);
	crypto_sha256(text, strlen(text), c->info.sha256);
	crypto_sha256(key, KEY_LEN, c->info.key_sha256);
	return c;
}

int cert_new_root_named(const struct pkey *k, const char *name, int64_t now_ns, struct cert **ret,
			struct err *e)
{
	int64_t from = now_ns - CERT_BACKDATE_NS;

	*ret = cert_make(k->id, k->id, name, CERT_ROLE_NONE, "", from, from + CERT_ROOT_NS);
	return 0;
}

int cert_new_root(const struct pkey *k, int64_t now_ns, struct cert **ret, struct err *e)
{
	return cert_new_root_named(k, "swarm-ca", now_ns, ret, e);
}

int cert_root_check(const struct cert *c, struct err *e)
{
	return strcmp(c->key, c->issuer) == 0 ? 0 : err_set(e, -EINVAL, "it is not self-signed");
}

/* The start is moved at random, in place of the serial number that makes a real one unique. */
int cert_cross_sign(const struct pkey *issuer_key, const struct cert *issuer,
		    const struct cert *root, struct cert **ret, struct err *e)
{
	*ret = cert_make(root->key, issuer_key->id, root->info.common_name, CERT_ROLE_NONE, "",
			 root->info.not_before_ns - (int64_t)(random_u64() % 1000000) * NS_PER_SEC,
			 root->info.not_after_ns);
	return 0;
}

int cert_issue(const struct pkey *issuer_key, const struct cert *issuer, const struct csr *csr,
	       const struct cert_request *what, struct cert **ret, struct err *e)
{
	int64_t life = what->life_ns ? what->life_ns : CERT_NODE_NS;

	if (life < CERT_NODE_MIN_NS || life > CERT_ROOT_NS)
		return err_set(e, -EINVAL,
			       "the node certificate's validity period is out of range");
	if (what->now_ns >= issuer->info.not_after_ns)
		return err_set(e, -EKEYEXPIRED,
			       "the cluster's root certificate has expired: it must be rotated");
	*ret = cert_make(
		csr->key, issuer_key->id, what->node_id, what->role, what->cluster_id,
		issuer->info.not_before_ns <= what->now_ns
			? MAX_OF(what->now_ns - CERT_BACKDATE_NS, issuer->info.not_before_ns)
			: what->now_ns - CERT_BACKDATE_NS,
		MIN_OF(what->now_ns + life, issuer->info.not_after_ns));
	return 0;
}

/* Parses the next certificate after `*at` and advances `*at`. Returns NULL if there is none. */
static struct cert *cert_next(const char **at, const char *end)
{
	const char *body = body_find(*at, (size_t)(end - *at), BEGIN("CERTIFICATE"));
	char text[512], key[KEY_LEN + 1], issuer[KEY_LEN + 1], name[65], unit[65], cluster[65];
	enum cert_role role = CERT_ROLE_NONE;
	int64_t from, to;

	if (!body)
		return NULL;
	*at = body;
	(void)snprintf(text, sizeof text, "%.*s", (int)MIN_OF(end - body, 500), body);
	if (sscanf(text, "%16s %16s %64s %64s %64s %" SCNd64 " %" SCNd64, key, issuer, name, unit,
		   cluster, &from, &to) != 7)
		return NULL;
	for (enum cert_role r = CERT_ROLE_WORKER; r <= CERT_ROLE_MANAGER; r++)
		if (strcmp(unit, cert_role_text(r)) == 0)
			role = r;
	return cert_make(key, issuer, name, role, strcmp(cluster, "-") == 0 ? "" : cluster, from,
			 to);
}

int cert_read(const char *pem, size_t n, struct cert **ret, struct err *e)
{
	struct cert *c = cert_next(&pem, pem + n);

	if (!c)
		return err_set(e, -EINVAL, "invalid PEM certificate");
	*ret = c;
	return 0;
}

int cert_write(const struct cert *c, struct buf *ret, struct err *e)
{
	char text[512];

	cert_text(c, text, sizeof text);
	if (buf_addf(ret, BEGIN("CERTIFICATE") "%s" END("CERTIFICATE"), text) < 0)
		return err_set(e, -EMSGSIZE, "the certificate does not fit in the buffer");
	return 0;
}

struct cert *cert_ref(struct cert *c)
{
	c->refs++;
	return c;
}

void cert_unref(struct cert *c)
{
	if (c && --c->refs == 0)
		free(c);
}

void cert_unref_at(struct cert **c)
{
	cert_unref(*c);
}

const struct cert_info *cert_info(const struct cert *c)
{
	return &c->info;
}

void cert_issuer_der(const struct cert *c, const uint8_t **ret, size_t *ret_len)
{
	*ret = (const uint8_t *)c->issuer;
	*ret_len = KEY_LEN;
}

void cert_subject_der(const struct cert *c, const uint8_t **ret, size_t *ret_len)
{
	*ret = (const uint8_t *)c->info.common_name;
	*ret_len = strlen(c->info.common_name);
}

void cert_public_key_der(const struct cert *c, const uint8_t **ret, size_t *ret_len)
{
	*ret = (const uint8_t *)c->key;
	*ret_len = KEY_LEN;
}

int cert_match(const struct cert *c, const struct pkey *k, struct err *e)
{
	if (strcmp(c->key, k->id) == 0)
		return 0;
	return err_set(e, -EKEYREJECTED, "the certificate of %s does not match this key",
		       c->info.common_name);
}

int certs_read(const char *pem, size_t n, struct certs *ret, struct err *e)
{
	const char *end = pem + n;
	struct cert *c;

	while ((c = cert_next(&pem, end))) {
		certs_add(ret, c);
		cert_unref(c);
	}
	return ret->n ? 0 : err_set(e, -EINVAL, "invalid PEM certificate bundle");
}

void certs_add(struct certs *to, struct cert *c)
{
	to->v = xreallocarray(to->v, to->n + 1, sizeof *to->v);
	to->v[to->n++] = cert_ref(c);
}

void certs_done(struct certs *c)
{
	for (size_t i = 0; i < c->n; i++)
		cert_unref(c->v[i]);
	free(c->v);
	*c = (struct certs){0};
}

static const struct cert *issuer_of(const struct cert *c, const struct certs *roots)
{
	for (size_t i = 0; i < roots->n; i++)
		if (strcmp(roots->v[i]->key, c->issuer) == 0)
			return roots->v[i];
	return NULL;
}

int cert_timely(const struct cert_info *info, int64_t at_ns, struct err *e)
{
	if (at_ns >= info->not_after_ns)
		return err_set(e, -EKEYEXPIRED, "the certificate of %s has expired",
			       info->common_name);
	if (at_ns < info->not_before_ns)
		return err_set(
			e, -EKEYREJECTED,
			"the certificate of %s is not valid yet: check the clocks of both hosts",
			info->common_name);
	return 0;
}

/* A chain has at most one intermediate, the cross-signed root. */
int certs_verify_node(const struct certs *chain, const struct certs *roots, struct err *e)
{
	const struct cert *cross =
		chain->n > 1 ? issuer_of(chain->v[0], &(struct certs){chain->v + 1, chain->n - 1})
			     : NULL;

	if (chain->n && (issuer_of(chain->v[0], roots) || (cross && issuer_of(cross, roots))))
		return 0;
	return err_set(e, -EKEYREJECTED, "the certificate does not belong to this cluster");
}

int certs_verify(const struct certs *chain, const struct certs *roots, int64_t at_ns, struct err *e)
{
	int rc = certs_verify_node(chain, roots, e);

	return rc < 0 ? rc : cert_timely(&chain->v[0]->info, at_ns, e);
}
