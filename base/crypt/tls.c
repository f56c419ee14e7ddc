/*
 * TLS identities and sessions. See tls.h and tls_session.h.
 *
 * Session resumption is disabled, so every connection verifies a certificate.
 */
#include "base/crypt/tls_session.h"

#include <openssl/err.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>
#include <string.h>

#include "base/clock.h"
#include "base/crypt/x509_impl.h"
#include "base/limits/ids.h"
#include "base/limits/swarm/stream.h"
#include "base/mem.h"

#define TLS_DEPTH 4
#define TLS_WRITE_MAX (1u << 30)

struct tls_identity {
	int refs;
	SSL_CTX *ctx;
	struct cert *cert; /* NULL for a node that is joining */
	struct certs roots;
};

/* Finds the certificate in the server's chain whose digest is in the join token. */
static X509 *pinned_root(const struct tls *t, X509_STORE_CTX *ctx)
{
	STACK_OF(X509) *given = X509_STORE_CTX_get0_untrusted(ctx);
	X509 *found = NULL;

	for (int i = 0; i < sk_X509_num(given); i++) {
		X509 *x = sk_X509_value(given, i);
		uint8_t digest[SHA256_LEN];

		if (X509_digest(x, EVP_sha256(), digest, NULL) == 1 &&
		    secret_equal(digest, t->root_sha256, SHA256_LEN))
			found = x;
	}
	return found;
}

/* Shoal's managers send their root certificate along with their own, and Docker's do not. */
static int pinned_root_error(struct tls *t, X509_STORE_CTX *ctx)
{
	if (sk_X509_num(X509_STORE_CTX_get0_untrusted(ctx)) == 1 &&
	    strcmp(t->peer->info.unit, "swarm-manager") == 0)
		return err_set(
			&t->why, -EKEYREJECTED,
			"this is a manager of a Docker swarm, which Shoal cannot join: create "
			"a new swarm with `shoal swarm init`, and move to it with `shoal migrate`");
	return err_set(&t->why, -EKEYREJECTED,
		       "the remote manager's root certificate does not match the join token: check "
		       "the address and the token, which must come from `shoal swarm join-token`");
}

static int verify_chain(struct tls *t, X509_STORE_CTX *ctx)
{
	X509_VERIFY_PARAM *param = X509_STORE_CTX_get0_param(ctx);
	STACK_OF(X509) *trusted = NULL;
	X509 *root;
	int ok;

	if (t->pinned) {
		root = pinned_root(t, ctx);
		if (!root)
			return pinned_root_error(t, ctx);
		trusted = sk_X509_new_null();
		(void)sk_X509_push(trusted, root);
		X509_STORE_CTX_set0_trusted_stack(ctx, trusted);
	}
	if (t->any_role) /* a worker's certificate allows only client authentication */
		(void)X509_VERIFY_PARAM_set_purpose(param, X509_PURPOSE_SSL_CLIENT);
	(void)X509_VERIFY_PARAM_set_flags(param, X509_V_FLAG_NO_CHECK_TIME);
	X509_VERIFY_PARAM_set_depth(param, TLS_DEPTH);
	ok = X509_verify_cert(ctx);
	sk_X509_free(trusted);
	if (ok != 1)
		return cert_verify_error(X509_STORE_CTX_get_error(ctx), &t->peer->info, &t->why);
	return 0;
}

/* Sets the verification error, so that the alert tells the peer that validity is the problem. */
static int verify_time(struct tls *t, X509_STORE_CTX *ctx)
{
	int rc = cert_timely(&t->peer->info, t->now_ns, &t->untimely);

	if (rc == 0 || t->server || t->lenient)
		return 0;
	t->why = t->untimely;
	X509_STORE_CTX_set_error(ctx, X509_V_ERR_CERT_HAS_EXPIRED);
	return rc;
}

/* Checks the peer's cluster, role and ID. Authorization is done later, against the store. */
static int verify_names(struct tls *t)
{
	const struct cert_info *peer = &t->peer->info;

	if (!t->pinned && strcmp(peer->organization, t->id->cert->info.organization) != 0)
		return err_set(&t->why, -EKEYREJECTED,
			       "the certificate of %s is for another cluster", peer->common_name);
	if (!peer->common_name[0] || strlen(peer->common_name) > ID_CLUSTER_LEN)
		return err_set(&t->why, -EKEYREJECTED, "the certificate of %s has no valid node ID",
			       peer->common_name);
	if (peer->role == CERT_ROLE_NONE)
		return err_set(&t->why, -EKEYREJECTED, "the certificate of %s has no role",
			       peer->common_name);
	if (!t->server && !t->any_role && peer->role != CERT_ROLE_MANAGER)
		return err_set(&t->why, -EKEYREJECTED, "node %s is not a manager",
			       peer->common_name);
	if (t->expect_node[0] && strcmp(peer->common_name, t->expect_node) != 0)
		return err_set(&t->why, -EKEYREJECTED,
			       "expected node %s at this address but found node %s", t->expect_node,
			       peer->common_name);
	return 0;
}

static int tls_verify(X509_STORE_CTX *ctx, void *unused)
{
	SSL *ssl = X509_STORE_CTX_get_ex_data(ctx, SSL_get_ex_data_X509_STORE_CTX_idx());
	struct tls *t = SSL_get_app_data(ssl);
	X509 *leaf = X509_STORE_CTX_get0_cert(ctx), *root;
	STACK_OF(X509) * chain;

	X509_up_ref(leaf);
	if (cert_wrap(leaf, &t->peer, &t->why) < 0 || verify_chain(t, ctx) < 0 ||
	    verify_names(t) < 0 || verify_time(t, ctx) < 0) {
		if (X509_STORE_CTX_get_error(ctx) == X509_V_OK)
			X509_STORE_CTX_set_error(ctx, X509_V_ERR_APPLICATION_VERIFICATION);
		return 0;
	}
	chain = X509_STORE_CTX_get0_chain(ctx);
	root = sk_X509_value(chain, sk_X509_num(chain) - 1);
	X509_up_ref(root);
	return cert_wrap(root, &t->peer_root, &t->why) == 0;
}

static bool ctx_identify(SSL_CTX *ctx, struct pkey *key, const struct certs *chain,
			 const struct certs *roots)
{
	X509_STORE *store = SSL_CTX_get_cert_store(ctx);

	if (SSL_CTX_use_certificate(ctx, chain->v[0]->x) != 1 ||
	    SSL_CTX_use_PrivateKey(ctx, key->evp) != 1)
		return false;
	for (size_t i = 1; i < chain->n; i++)
		if (SSL_CTX_add1_chain_cert(ctx, chain->v[i]->x) != 1)
			return false;
	for (size_t i = 0; i < roots->n; i++) {
		/* OpenSSL caches the extensions on first use. Do that before threads share them. */
		(void)X509_get_extension_flags(roots->v[i]->x);
		if (X509_STORE_add_cert(store, roots->v[i]->x) != 1)
			return false;
	}
	return true;
}

static struct tls_identity *identity_alloc(void)
{
	/* Both ends are Shoal, so older protocol versions would only add attack surface. */
	SSL_CTX *ctx = tls_context_new(TLS1_3_VERSION, "X25519:P-256", LIMIT_HANDSHAKE_BYTES);

	if (!ctx)
		return NULL;
	SSL_CTX_set_cert_verify_callback(ctx, tls_verify, NULL);
	return xmemdup(&(struct tls_identity){.refs = 1, .ctx = ctx}, sizeof(struct tls_identity));
}

int tls_identity_new(struct pkey *key, const struct certs *chain, const struct certs *roots,
		     struct tls_identity **ret, struct err *e)
{
	struct tls_identity *id;
	int rc;

	if (chain->n == 0 || roots->n == 0)
		return err_set(e, -EINVAL,
			       "a TLS identity needs a certificate and a root certificate");
	rc = cert_match(chain->v[0], key, e);
	if (rc < 0)
		return rc;
	id = identity_alloc();
	if (!id || !ctx_identify(id->ctx, key, chain, roots)) {
		tls_identity_unref(id);
		return err_openssl(e, -EIO, "cannot use the certificate of %s for TLS",
				   cert_info(chain->v[0])->common_name);
	}
	id->cert = cert_ref(chain->v[0]);
	for (size_t i = 0; i < roots->n; i++)
		certs_add(&id->roots, roots->v[i]);
	*ret = id;
	return 0;
}

struct tls_identity *tls_identity_ref(struct tls_identity *id)
{
	__atomic_add_fetch(&id->refs, 1, __ATOMIC_RELAXED);
	return id;
}

void tls_identity_unref(struct tls_identity *id)
{
	if (!id || __atomic_sub_fetch(&id->refs, 1, __ATOMIC_ACQ_REL) > 0)
		return;
	SSL_CTX_free(id->ctx);
	cert_unref(id->cert);
	certs_done(&id->roots);
	free(id);
}

const struct cert *tls_identity_cert(const struct tls_identity *id)
{
	return id->cert;
}

bool tls_identity_trusts(const struct tls_identity *id, const struct cert *root)
{
	for (size_t i = 0; i < id->roots.n; i++)
		if (memcmp(cert_info(id->roots.v[i])->sha256, cert_info(root)->sha256,
			   SHA256_LEN) == 0)
			return true;
	return false;
}

/* A server also presents its roots, so that a joining node can check them against its token. */
static bool roots_present(struct tls *t)
{
	for (size_t i = 0; i < t->id->roots.n; i++)
		if (SSL_add1_chain_cert(t->io.ssl, t->id->roots.v[i]->x) != 1)
			return false;
	return true;
}

int tls_init(struct tls *t, struct tls_identity *id, bool server, const char *expect_node,
	     const uint8_t *root_sha256, int64_t now_ns)
{
	*t = (struct tls){.server = server, .now_ns = now_ns, .pinned = root_sha256 != NULL};
	t->id = id ? tls_identity_ref(id) : identity_alloc();
	if (root_sha256)
		memcpy(t->root_sha256, root_sha256, SHA256_LEN);
	if (expect_node)
		(void)snprintf(t->expect_node, sizeof t->expect_node, "%s", expect_node);
	ERR_clear_error();
	if (!t->id || tls_transport_open(&t->io, t->id->ctx, server) < 0 ||
	    (server && !roots_present(t))) {
		tls_done(t);
		ERR_clear_error();
		return -EIO;
	}
	SSL_set_app_data(t->io.ssl, t);
	return 0;
}

void tls_done(struct tls *t)
{
	SSL_free(t->io.ssl);
	t->io.ssl = NULL;
	cert_unref(t->peer);
	cert_unref(t->peer_root);
	tls_identity_unref(t->id);
	t->peer = t->peer_root = NULL;
	t->id = NULL;
}

/* Translates the peer's alert into an error (RFC 8446, section 6.2). */
static int alert_error(struct tls *t, int alert)
{
	const char *text = SSL_alert_desc_string_long(alert);

	switch (alert) {
	case SSL_AD_CERTIFICATE_EXPIRED:
		return err_set(&t->why, -EKEYEXPIRED,
			       "the peer says that this node's certificate is not valid now: it "
			       "has expired, or a clock is wrong");
	case SSL_AD_BAD_CERTIFICATE:
	case SSL_AD_UNSUPPORTED_CERTIFICATE:
	case SSL_AD_CERTIFICATE_REVOKED:
	case SSL_AD_CERTIFICATE_UNKNOWN:
	case SSL_AD_UNKNOWN_CA:
	case SSL_AD_ACCESS_DENIED:
	case SSL_AD_HANDSHAKE_FAILURE:
		return err_set(&t->why, -EKEYREJECTED,
			       "the peer does not accept this node's certificate (%s)", text);
	default:
		return err_set(&t->why, -EPROTO, "the peer aborted the TLS connection: %s", text);
	}
}

static int tls_error(struct tls *t)
{
	unsigned long error = ERR_peek_error();
	int reason = ERR_GET_REASON(error);

	if (t->why.code < 0) { /* set by tls_verify() */
		ERR_clear_error();
		return t->why.code;
	}
	if (ERR_GET_LIB(error) == ERR_LIB_SSL && reason > SSL_AD_REASON_OFFSET) {
		ERR_clear_error();
		return alert_error(t, reason - SSL_AD_REASON_OFFSET);
	}
	if (ERR_GET_LIB(error) == ERR_LIB_SSL &&
	    (reason == SSL_R_WRONG_VERSION_NUMBER || reason == SSL_R_HTTP_REQUEST ||
	     reason == SSL_R_HTTPS_PROXY_REQUEST || reason == SSL_R_BAD_RECORD_TYPE)) {
		ERR_clear_error();
		return err_set(&t->why, -EPROTO, "the peer does not speak TLS");
	}
	return err_openssl(&t->why, -EPROTO, "TLS failed");
}

int tls_handshake(struct tls *t)
{
	int rc;

	ERR_clear_error();
	rc = SSL_do_handshake(t->io.ssl);
	if (rc == 1)
		return 1;
	return SSL_get_error(t->io.ssl, rc) == SSL_ERROR_WANT_READ ? 0 : tls_error(t);
}

/* SSL_get_error() needs an empty error queue. Checking it is much cheaper than clearing it. */
static void errors_clear(void)
{
	if (ERR_peek_error())
		ERR_clear_error();
}

ssize_t tls_read(struct tls *t, void *p, size_t n)
{
	size_t got;
	int rc;

	if (t->io.in_left == 0 && !SSL_has_pending(t->io.ssl))
		return 0; /* OpenSSL would allocate a buffer to find that out */
	errors_clear();
	rc = SSL_read_ex(t->io.ssl, p, n, &got);
	if (rc == 1)
		return (ssize_t)got;
	rc = SSL_get_error(t->io.ssl, rc);
	if (rc == SSL_ERROR_WANT_READ)
		return 0;
	if (rc == SSL_ERROR_ZERO_RETURN)
		return err_set(&t->why, -EPIPE, "the peer closed the stream");
	return tls_error(t);
}

int tls_write(struct tls *t, const void *p, size_t n)
{
	if (n > TLS_WRITE_MAX)
		return -EMSGSIZE;
	errors_clear();
	return tls_transport_write(&t->io, p, n) == 0 ? 0 : tls_error(t);
}

void tls_close(struct tls *t)
{
	tls_transport_shutdown(&t->io);
}
