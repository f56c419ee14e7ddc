/*
 * TLS without encryption, replacing base/crypt/tls.c.
 *
 * It has the same certificate checks, alerts and close notification, and the same message order:
 * the client finishes before the server has verified its certificate. A record is a type, a length
 * and plaintext.
 */
#include "base/crypt/tls_session.h"

#include <stdio.h>
#include <string.h>

#include "base/clock.h"
#include "base/frame.h"
#include "base/mem.h"

#define HEAD 5
#define RECORD_MAX (16u << 10)

enum record { RECORD_HELLO = 1, RECORD_CERTS, RECORD_DATA, RECORD_BYE, RECORD_ALERT };

struct tls_identity {
	int refs;
	struct certs chain, roots;
};

/* A session's `ssl` member. */
struct ssl_st {
	bool greeted;
	uint8_t head[HEAD]; /* a partly received record header */
	size_t head_n, left;
	uint8_t type;
};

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
	id = xcalloc(1, sizeof *id);
	id->refs = 1;
	for (size_t i = 0; i < chain->n; i++)
		certs_add(&id->chain, chain->v[i]);
	for (size_t i = 0; i < roots->n; i++)
		certs_add(&id->roots, roots->v[i]);
	*ret = id;
	return 0;
}

struct tls_identity *tls_identity_ref(struct tls_identity *id)
{
	id->refs++;
	return id;
}

void tls_identity_unref(struct tls_identity *id)
{
	if (!id || --id->refs > 0)
		return;
	certs_done(&id->chain);
	certs_done(&id->roots);
	free(id);
}

const struct cert *tls_identity_cert(const struct tls_identity *id)
{
	return id->chain.v[0];
}

bool tls_identity_trusts(const struct tls_identity *id, const struct cert *root)
{
	for (size_t i = 0; i < id->roots.n; i++)
		if (memcmp(cert_info(id->roots.v[i])->sha256, cert_info(root)->sha256,
			   SHA256_LEN) == 0)
			return true;
	return false;
}

int tls_init(struct tls *t, struct tls_identity *id, bool server, const char *expect_node,
	     const uint8_t *root_sha256, int64_t now_ns)
{
	*t = (struct tls){.server = server, .now_ns = now_ns, .pinned = root_sha256 != NULL};
	t->id = id ? tls_identity_ref(id) : NULL;
	if (root_sha256)
		memcpy(t->root_sha256, root_sha256, SHA256_LEN);
	if (expect_node)
		(void)snprintf(t->expect_node, sizeof t->expect_node, "%s", expect_node);
	t->io.ssl = xcalloc(1, sizeof *t->io.ssl);
	return 0;
}

void tls_done(struct tls *t)
{
	free(t->io.ssl);
	t->io.ssl = NULL;
	cert_unref(t->peer);
	cert_unref(t->peer_root);
	tls_identity_unref(t->id);
	t->peer = t->peer_root = NULL;
	t->id = NULL;
}

static int record_add(struct tls *t, enum record type, const void *p, size_t n)
{
	uint8_t head[HEAD] = {(uint8_t)type};

	le32_put(head + 1, (uint32_t)n);
	if (buf_add(t->io.out, head, sizeof head) < 0 || (n && buf_add(t->io.out, p, n) < 0))
		return err_set(&t->why, -EMSGSIZE, "a record is too large");
	return 0;
}

/* Fails the handshake and sends an alert to the peer. */
static int refuse(struct tls *t)
{
	uint8_t code = t->untimely.code != 0;

	(void)record_add(t, RECORD_ALERT, &code, 1);
	return t->why.code;
}

/* Turns the peer's alert into the error code that base/crypt/tls.c returns. */
static int refused(struct tls *t, bool ended)
{
	if (ended)
		return err_set(&t->why, -EKEYEXPIRED,
			       "the peer reports that this node's certificate is not currently "
			       "valid: it has expired, or a clock is wrong");
	return err_set(&t->why, -EKEYREJECTED, "the peer does not accept this node's certificate");
}

/* Sends the certificate chain. A server also sends its roots. */
static int certs_show(struct tls *t)
{
	auto_buf text = BUF_INIT(RECORD_MAX);

	for (size_t i = 0; t->id && i < t->id->chain.n; i++)
		(void)cert_write(t->id->chain.v[i], &text, NULL);
	for (size_t i = 0; t->id && t->server && i < t->id->roots.n; i++)
		(void)cert_write(t->id->roots.v[i], &text, NULL);
	return record_add(t, RECORD_CERTS, text.p, text.len);
}

static struct cert *root_pinned(const struct tls *t, const struct certs *given)
{
	for (size_t i = 0; i < given->n; i++)
		if (memcmp(cert_info(given->v[i])->sha256, t->root_sha256, SHA256_LEN) == 0)
			return given->v[i];
	return NULL;
}

static int chain_check(struct tls *t, const struct certs *given)
{
	struct cert *pinned = t->pinned ? root_pinned(t, given) : NULL;
	const struct certs roots = t->pinned ? (struct certs){&pinned, 1} : t->id->roots;

	if (!roots.v[0])
		return err_set(&t->why, -EKEYREJECTED,
			       "the remote manager's root certificate does not match the join "
			       "token: check the address and the token");
	/* OpenSSL prefers the shortest chain, so try the leaf alone first. */
	for (size_t n = 1; n <= given->n; n++) {
		for (size_t i = 0; i < roots.n; i++) {
			if (certs_verify(&(struct certs){given->v, n},
					 &(struct certs){&roots.v[i], 1},
					 cert_info(given->v[0])->not_before_ns, NULL) < 0)
				continue;
			t->peer_root = cert_ref(roots.v[i]);
			return 0;
		}
	}
	return err_set(&t->why, -EKEYREJECTED, "the certificate does not belong to this cluster");
}

static int time_check(struct tls *t)
{
	int rc = cert_timely(cert_info(t->peer), t->now_ns, &t->untimely);

	if (rc == 0 || t->server || t->lenient)
		return 0;
	t->why = t->untimely;
	return rc;
}

static int names_check(struct tls *t)
{
	const struct cert_info *peer = cert_info(t->peer);

	if (!t->pinned &&
	    strcmp(peer->organization, cert_info(tls_identity_cert(t->id))->organization) != 0)
		return err_set(&t->why, -EKEYREJECTED,
			       "the certificate of %s is for another cluster", peer->common_name);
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

/* Verifies the peer's certificates. A client may have none. */
static int peer_judge(struct tls *t, const void *p, size_t n)
{
	auto_certs given = {0};
	int rc;

	if (n == 0 && t->server)
		return 0;
	rc = certs_read(p, n, &given, &t->why);
	if (rc < 0)
		return rc;
	t->peer = cert_ref(given.v[0]);
	rc = chain_check(t, &given);
	if (rc == 0)
		rc = names_check(t);
	return rc < 0 ? rc : time_check(t);
}

int tls_handshake(struct tls *t)
{
	const uint8_t *p = t->io.in;
	size_t n;

	if (!t->server && !t->io.ssl->greeted) {
		t->io.ssl->greeted = true;
		return record_add(t, RECORD_HELLO, NULL, 0);
	}
	if (t->io.in_left < HEAD || t->io.in_left - HEAD < le32_get(p + 1))
		return 0;
	n = le32_get(p + 1);
	t->io.in += HEAD + n;
	t->io.in_left -= HEAD + n;
	if (p[0] == RECORD_ALERT)
		return refused(t, p[HEAD]);
	if (p[0] == RECORD_HELLO && t->server)
		return certs_show(t);
	if (p[0] != RECORD_CERTS)
		return err_set(&t->why, -EPROTO, "the peer does not speak TLS");
	if (peer_judge(t, p + HEAD, n) < 0)
		return refuse(t);
	if (!t->server && certs_show(t) < 0)
		return t->why.code;
	return 1;
}

static bool head_take(struct tls *t)
{
	struct ssl_st *s = t->io.ssl;
	size_t n = MIN_OF(HEAD - s->head_n, t->io.in_left);

	memcpy(s->head + s->head_n, t->io.in, n);
	s->head_n += n;
	t->io.in += n;
	t->io.in_left -= n;
	if (s->head_n < HEAD)
		return false;
	s->head_n = 0;
	s->type = s->head[0];
	s->left = le32_get(s->head + 1);
	return true;
}

ssize_t tls_read(struct tls *t, void *p, size_t n)
{
	struct ssl_st *s = t->io.ssl;
	size_t got;

	while (s->left == 0) {
		if (!head_take(t))
			return 0;
		if (s->type == RECORD_BYE)
			return err_set(&t->why, -EPIPE, "the peer closed the stream");
	}
	got = MIN_OF(MIN_OF(s->left, n), t->io.in_left);
	if (got == 0)
		return 0;
	if (s->type == RECORD_ALERT)
		return refused(t, t->io.in[0]);
	memcpy(p, t->io.in, got);
	t->io.in += got;
	t->io.in_left -= got;
	s->left -= got;
	return (ssize_t)got;
}

int tls_write(struct tls *t, const void *p, size_t n)
{
	t->io.written += n;
	return record_add(t, RECORD_DATA, p, n);
}

void tls_close(struct tls *t)
{
	(void)record_add(t, RECORD_BYE, NULL, 0);
}
