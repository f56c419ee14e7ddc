/*
 * The certificate authority; see ca.h.
 */
#include "manager/ca/ca.h"

#include <string.h>

#include "base/crypt/x509_ca.h"
#include "base/limits/crypt.h"
#include "base/mem.h"
#include "model/swarm/trust.h"

int ca_new(int64_t now_ns, struct ca *ret, struct err *e)
{
	auto_pkey *key = NULL;
	int rc = pkey_new(&key, e);

	if (rc == 0)
		rc = cert_new_root(key, now_ns, &ret->root, e);
	if (rc == 0)
		ret->key = TAKE_PTR(key);
	return rc;
}

int ca_load(const char *root_pem, const struct bytes *key, struct ca *ret, struct err *e)
{
	auto_ca ca = {0};
	int rc = cert_read(root_pem, strlen(root_pem), &ca.root, e);

	if (rc == 0 && key->n)
		rc = pkey_read_ca((const char *)key->p, key->n, &ca.key, e);
	if (rc == 0 && key->n)
		rc = cert_match(ca.root, ca.key, e);
	if (rc == 0) {
		*ret = ca;
		ca = (struct ca){0};
	}
	return rc;
}

void ca_done(struct ca *ca)
{
	pkey_unref(ca->key);
	cert_unref(ca->root);
	*ca = (struct ca){0};
}

const uint8_t *ca_root_sha256(const struct ca *ca)
{
	return cert_info(ca->root)->sha256;
}

int ca_issue(const struct ca *ca, const char *csr_pem, size_t csr_len,
	     const struct cert_request *what, struct buf *ret, struct err *e)
{
	auto_csr *csr = NULL;
	auto_cert *cert = NULL;
	int rc;

	if (!ca->key)
		return err_set(e, -ENOKEY, "this node does not hold the cluster's root key");
	rc = csr_read(csr_pem, csr_len, &csr, e);
	if (rc == 0)
		rc = cert_issue(ca->key, ca->root, csr, what, &cert, e);
	return rc == 0 ? cert_write(cert, ret, e) : rc;
}

char *ca_chain(const struct cluster *c, const char *leaf)
{
	return xasprintf("%s%s", leaf, c->rotation ? str_or_empty(c->rotation->cross) : "");
}

int ca_cluster_issue(const struct cluster *c, const char *csr, const struct cert_request *what,
		     char **ret, struct err *e)
{
	auto_buf pem = BUF_INIT(LIMIT_PEM);
	auto_ca ca = {0};
	int rc = ca_load(trust_issuer(c), trust_issuer_key(c), &ca, e);

	if (rc == 0)
		rc = ca_issue(&ca, csr, strlen(csr), what, &pem, e);
	if (rc == 0)
		*ret = ca_chain(c, buf_text(&pem));
	return rc;
}

int ca_leaf_check(const struct cluster *c, struct cert *leaf, struct err *e)
{
	auto_free char *pem = trust_roots(c);
	struct cert *chain[2] = {leaf};
	auto_certs roots = {0};
	auto_cert *cross = NULL;
	int rc = certs_read(pem, strlen(pem), &roots, e);

	if (rc == 0)
		rc = certs_verify_node(&(struct certs){chain, 1},
				       &(struct certs){&roots.v[roots.n - 1], 1}, e);
	if (rc < 0 || !c->rotation)
		return rc;
	rc = cert_read(c->rotation->cross, strlen(c->rotation->cross), &cross, e);
	chain[1] = cross;
	for (size_t n = 1; rc == 0 && n <= roots.n; n++)
		rc = certs_verify_node(&(struct certs){chain, 2}, &(struct certs){roots.v, n}, e);
	return rc < 0 ? err_wrap(e, "when cross-signed by the current root") : 0;
}

int ca_trial_csr(struct buf *ret, struct err *e)
{
	auto_pkey *key = NULL;
	int rc = pkey_new(&key, e);

	return rc < 0 ? rc : csr_new(key, ret, e);
}

int ca_join_role(const char *text, const char *worker, const char *manager, enum cert_role *ret,
		 struct err *e)
{
	struct join_token given;
	bool is_worker, is_manager;
	int rc = join_token_parse(text, &given, e);

	if (rc < 0)
		return rc;
	explicit_bzero(&given, sizeof given);
	is_worker = secret_text_equal(worker, text);
	is_manager = secret_text_equal(manager, text);
	if (!(is_worker | is_manager))
		return err_set(
			e, -EACCES,
			"the join token is not valid: it belongs to another swarm or has been "
			"rotated; run `swarm join-token` on a manager to get the current one");
	*ret = is_manager ? CERT_ROLE_MANAGER : CERT_ROLE_WORKER;
	return 0;
}

void ca_token_new(const struct ca *ca, char ret[TOKEN_TEXT_LEN + 1])
{
	struct join_token t;

	join_token_new(ca_root_sha256(ca), &t);
	join_token_format(&t, ret);
	explicit_bzero(&t, sizeof t);
}

int64_t ca_renew_at(const struct cert_info *info, uint64_t random)
{
	int64_t life = info->not_after_ns - info->not_before_ns;
	int64_t span = life / 10 * 3;

	return info->not_before_ns + life / 2 + (int64_t)(random % (uint64_t)(span + 1));
}
