/*
 * Checks of bearer tokens and client certificates. See auth_impl.h.
 *
 * The messages here are for the audit log. A client gets the same response whatever is wrong.
 */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "api/access/api_ca.h"
#include "api/access/auth_impl.h"
#include "base/clock.h"
#include "base/http/http_peer.h"
#include "manager/manager_people.h"
#include "model/value/identity.h"

#define BEARER "Bearer"
#define PROTOCOL_BEARER ", bearer."

/* Certificates */

void credentials_forget(struct api_auth *a)
{
	certs_done(&a->ca);
	memset(a->verified, 0, sizeof a->verified);
}

static void chain_digest(const struct certs *chain, uint8_t ret[SHA256_LEN])
{
	uint8_t pair[2 * SHA256_LEN];

	memcpy(ret, cert_info(chain->v[0])->sha256, SHA256_LEN);
	for (size_t i = 1; i < chain->n; i++) {
		memcpy(pair, ret, SHA256_LEN);
		memcpy(pair + SHA256_LEN, cert_info(chain->v[i])->sha256, SHA256_LEN);
		crypto_sha256(pair, sizeof pair, ret);
	}
}

/*
 * Like api_cert_verify(), but remembers successes, because signatures cost more than most requests.
 * The leaf alone determines which roots apply, so they need not be part of the key.
 */
static int chain_verify(struct api_auth *a, const struct certs *chain, const struct certs *roots,
			int64_t at_ns, struct api_cert_trust *ret, struct err *e)
{
	struct verified v, *slot;

	chain_digest(chain, v.chain_sha256);
	slot = &a->verified[v.chain_sha256[0] % VERIFIED_SLOTS];
	if (memcmp(slot->chain_sha256, v.chain_sha256, SHA256_LEN) != 0 ||
	    at_ns >= slot->trust.until_ns) {
		int rc = api_cert_verify(chain, roots, at_ns, &v.trust, e);

		if (rc < 0)
			return rc;
		*slot = v;
	}
	*ret = slot->trust;
	return 0;
}

/*
 * The certificates of tokens and of nodes are never checked against the operator's CAs. They would
 * become admin if --tlscacert contained the API CA, or a CA that the swarm uses as its root.
 */
static int certificate_read(struct api_auth *a, const struct certs *chain, struct pass *ret,
			    struct err *e)
{
	const struct cert_info *info = cert_info(chain->v[0]);
	struct api_cert_trust trust;
	int rc;

	if (info->role != CERT_ROLE_NONE)
		return err_set(e, -EKEYREJECTED, "a node's certificate is not valid for the API");
	if (strcmp(info->organization, API_CERT_TOKEN_MARK) == 0) {
		if (strlen(info->unit) != ID_CLUSTER_LEN)
			return err_set(e, -EKEYREJECTED, "the client certificate names no token");
		memcpy(ret->holder, info->unit, ID_CLUSTER_LEN);
		return 0;
	}
	if (a->client_roots.n == 0)
		return err_set(e, -EKEYREJECTED,
			       "the client certificate is not a token's, and --tlsverify is off");
	rc = chain_verify(a, chain, &a->client_roots, clock_wall_ns(), &trust, e);
	if (rc < 0)
		return rc;
	hex_encode(trust.root_sha256, SHA256_LEN, ret->root);
	ret->until_ns = trust.until_ns;
	return 0;
}

/* The token's expiry counts instead of the certificate's, so that both forms expire together. */
static int holder_verify(struct api_auth *a, struct credentials *c, struct err *e)
{
	const struct api_ca *ca = api_ca_get(manager_store(a->manager));
	struct api_cert_trust trust;

	if (!ca || (a->ca.n == 0 && certs_read(ca->cert, strlen(ca->cert), &a->ca, NULL) < 0))
		return err_set(e, -EKEYREJECTED, "the client certificate is from another swarm");
	(void)snprintf(c->pass.root, sizeof c->pass.root, "%s", ca->o.id);
	return chain_verify(a, c->chain, &a->ca, 0, &trust, e);
}

/* Tokens */

/* Other schemes are ignored, as dockerd ignores them, unless they carry a token. */
static int bearer_read(const char *header, struct credentials *ret, struct err *e)
{
	bool bearer = strncasecmp(header, BEARER, strlen(BEARER)) == 0;
	const char *text = header + (bearer ? strlen(BEARER) : 0);
	size_t blanks = strspn(text, " \t");

	if (!bearer && !strstr(header, ACCESS_TOKEN_PREFIX))
		return 0;
	if (!bearer || blanks == 0 ||
	    access_token_parse(text + blanks, ret->pass.bearer, ret->hash) < 0)
		return err_set(
			e, -EKEYREJECTED,
			"the Authorization header is not \"Bearer\" followed by an API token");
	return 0;
}

/* A browser cannot set Authorization for a WebSocket, so it offers the token as its last protocol.
 */
static int protocol_read(const char *protocols, struct credentials *ret, struct err *e)
{
	const char *text = strstr(str_or_empty(protocols), PROTOCOL_BEARER);

	if (text &&
	    access_token_parse(text + strlen(PROTOCOL_BEARER), ret->pass.bearer, ret->hash) < 0)
		return err_set(e, -EKEYREJECTED,
			       "the WebSocket protocol \"bearer.\" has no API token");
	return 0;
}

int credentials_read(struct api_auth *a, struct api_req *r, struct credentials *ret, struct err *e)
{
	const char *header = http_req_header(r->http, "Authorization");
	int rc;

	*ret = (struct credentials){.chain = &http_req_peer(r->http)->chain};
	if (http_req_is_gone(r->http)) /* its headers are gone too */
		return err_set(e, -ECANCELED, "the client disconnected");
	rc = header ? bearer_read(header, ret, e)
		    : protocol_read(http_req_header(r->http, "Sec-WebSocket-Protocol"), ret, e);
	if (rc < 0)
		return rc;
	if (ret->chain->n > 0)
		rc = certificate_read(a, ret->chain, &ret->pass, e);
	else if (!ret->pass.bearer[0])
		rc = err_set(e, -EKEYREJECTED, "no credentials were sent");
	/* A rejection is filed under the token. api_req_identify() clears this. */
	if (r->caller.kind == CALLER_ANONYMOUS)
		memcpy(r->subject_id, ret->pass.bearer[0] ? ret->pass.bearer : ret->pass.holder,
		       ID_CLUSTER_LEN);
	return rc;
}

static bool token_has_expired(struct api_auth *a, const struct access_token *t)
{
	int64_t now_ns = auth_now_ns(a);

	return access_token_expired(t, now_ns, manager_clock_mark(a->manager, now_ns));
}

/* Returns the token, or NULL with the reason in `e` if it is unknown or has expired. */
static const struct access_token *token_live(struct api_auth *a, const char *id, struct err *e)
{
	const struct access_token *t =
		(const struct access_token *)store_get(manager_store(a->manager), KIND_TOKEN, id);

	if (!t)
		(void)err_set(e, -EKEYREJECTED,
			      "the token with the ID %s is unknown or was revoked", id);
	else if (t->expires && token_has_expired(a, t))
		(void)err_set(e, -EKEYREJECTED, "token %s has expired", t->spec.name);
	else
		return t;
	return NULL;
}

/* The client sees this message, so call it only for a token that the client has proved to hold. */
static int token_confirmation_check(struct api_auth *a, const struct access_token *t, struct err *e)
{
	struct err why = ERR_INIT;

	if (!t || restored_check(manager_store(a->manager), &t->o, &why) == 0)
		return 0;
	return err_set(e, -ENOKEY, "%s", err_text(&why));
}

int credentials_prove(struct api_auth *a, struct credentials *c, const struct access_token **ret,
		      struct err *e)
{
	const struct access_token *t = NULL, *holder;

	if (c->pass.holder[0] &&
	    (holder_verify(a, c, e) < 0 || !(t = token_live(a, c->pass.holder, e))))
		return -EKEYREJECTED;
	holder = t;
	if (c->pass.bearer[0]) {
		t = token_live(a, c->pass.bearer, e);
		if (!t)
			return -EKEYREJECTED;
		if (t->hash.n != SHA256_LEN || !secret_equal(t->hash.p, c->hash, SHA256_LEN))
			return err_set(e, -EKEYREJECTED, "wrong secret for token %s", t->spec.name);
	}
	if (token_confirmation_check(a, t, e) < 0 || token_confirmation_check(a, holder, e) < 0)
		return -ENOKEY;
	c->pass.revision = t ? t->revision : 0;
	if (t && t->rule)
		(void)snprintf(c->pass.rule, sizeof c->pass.rule, "%s", t->rule);
	person_id(t ? t->identity : NULL, c->pass.person);
	last_use_note(&a->last_use, c->pass.bearer);
	last_use_note(&a->last_use, c->pass.holder);
	*ret = t;
	return 0;
}

/* Passes */

bool pass_has_token(const struct pass *p)
{
	return p->bearer[0] || p->holder[0];
}

static bool root_is_trusted(const struct api_auth *a, const char *hex)
{
	uint8_t digest[SHA256_LEN];

	if (hex_decode(hex, digest, SHA256_LEN) < 0)
		return false;
	for (size_t i = 0; i < a->client_roots.n; i++)
		if (memcmp(cert_info(a->client_roots.v[i])->sha256, digest, SHA256_LEN) == 0)
			return true;
	return false;
}

int pass_check(struct api_auth *a, const struct pass *p, struct err *e)
{
	const struct access_token *t;

	if (p->until_ns && clock_wall_ns() >= p->until_ns)
		return err_set(e, -EKEYREJECTED, "the client certificate has expired");
	if (p->root[0] && !p->holder[0] && !root_is_trusted(a, p->root))
		return err_set(e, -EKEYREJECTED,
			       "the client certificate's CA is no longer trusted");
	if (!pass_has_token(p))
		return 0;
	if (!auth_store_is_recent(a))
		return err_set(e, -EAGAIN, "this node has lost contact with the swarm's leader");
	if (p->holder[0] && !store_get(manager_store(a->manager), KIND_API_CA, p->root))
		return err_set(e, -EKEYREJECTED, "the API CA was replaced");
	t = token_live(a, p->bearer[0] ? p->bearer : p->holder, e);
	if (!t || (p->bearer[0] && p->holder[0] && !token_live(a, p->holder, e)))
		return -EKEYREJECTED;
	if (t->narrowed > p->revision)
		return err_set(e, -EAGAIN, "token %s has lost a permission during the request",
			       t->spec.name);
	return 0;
}

/*
 * A token has one share of the connections, in any form. People and jobs can get many tokens, so
 * a person's have one share together, and so have the other tokens of a rule.
 */
static const char *pass_account(const struct pass *p, const char *label)
{
	if (p->person[0])
		return p->person;
	if (p->rule[0])
		return p->rule;
	if (pass_has_token(p))
		return p->bearer[0] ? p->bearer : p->holder;
	return p->root[0] ? label : NULL;
}

int pass_attach(const struct pass *p, struct api_req *r)
{
	char label[sizeof *p + 2 * sizeof "-9223372036854775808"];

	(void)snprintf(label, sizeof label, "%s/%s/%s/%" PRId64 "/%" PRIu64, p->bearer, p->holder,
		       p->root, p->until_ns, p->revision);
	return http_req_admit(r->http, label, pass_account(p, label));
}

/* Copies the label's next member into the zeroed `ret`, and returns the rest of the label. */
static const char *label_next(const char *label, char *ret, size_t size)
{
	size_t n = strcspn(label, "/");

	memcpy(ret, label, MIN_OF(n, size - 1));
	return label + n + (label[n] == '/');
}

bool pass_is_revoked(void *arg, const char *label)
{
	struct api_auth *a = arg;
	struct pass p = {0};
	char *end;

	label = label_next(label, p.bearer, sizeof p.bearer);
	label = label_next(label, p.holder, sizeof p.holder);
	label = label_next(label, p.root, sizeof p.root);
	p.until_ns = strtoll(label, &end, 10);
	p.revision = strtoull(end + (*end == '/'), NULL, 10);
	if (pass_check(a, &p, NULL) < 0)
		return true;
	last_use_note(&a->last_use, p.bearer);
	last_use_note(&a->last_use, p.holder);
	return false;
}
