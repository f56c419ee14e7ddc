/*
 * Handlers that give clients certificates: a token's own, and those that verify the server.
 */
#include <string.h>

#include "api/access/api_ca.h"
#include "api/access/auth_impl.h"
#include "api/access/tokens.h"
#include "api/error.h"
#include "base/limits/crypt.h"
#include "base/limits/daemon.h"

struct certificate_body {
	char *csr;
};
#define T struct certificate_body
static const struct field certificate_body_fields[] = {FIELD_STR(T, 0, csr, "CSR", FIELD_REQUIRED)};
#undef T
static TABLE_DEFINE(certificate_body, certificate_body_fields);

/* A request that waits for the CA to be created. */
struct ca_wait {
	struct api_req *r;
	void (*again)(struct api_req *r, struct manager *m);
};

static void pem_reply(struct api_req *r, const char *member, const char *pem)
{
	struct buf json = BUF_INIT(LIMIT_FILE_SMALL);

	(void)buf_addf(&json, "{\"%s\":", member);
	(void)json_quote(&json, pem, strlen(pem));
	(void)buf_addc(&json, '}');
	api_reply_json(r, 200, &json);
}

static void ca_wait_ended(void *arg, int status, const struct control_answer *answer,
			  const struct err *e)
{
	struct ca_wait *w = arg;
	const struct api_ca *ca;
	struct manager *m = api_pending_end(w->r, status, e) ? api_manager(w->r) : NULL;

	if (!m)
		return;
	ca = api_ca_get(manager_store(m));
	if (ca && (!str_is_set(answer->id) || strcmp(answer->id, ca->o.id) == 0))
		w->again(w->r, m);
	else
		api_reply_fail(w->r, -EAGAIN,
			       "the swarm has a new API CA, but this manager has not received it "
			       "yet: run `shoal token ca` on another manager");
}

/* Creates the API CA or replaces it, and then calls `again`. */
static void ca_create(struct api_req *r, struct manager *m, bool replace,
		      void (*again)(struct api_req *r, struct manager *m))
{
	struct ca_wait *w = xcalloc(1, sizeof *w);

	*w = (struct ca_wait){.r = r, .again = again};
	api_req_own(r, w, api_pending_cancel, free);
	api_pending_set(r, api_ca_create(m, replace ? &r->caller : NULL, ca_wait_ended, w));
}

const struct api_ca *access_ca_need(struct api_req *r, struct manager *m,
				    void (*again)(struct api_req *r, struct manager *m))
{
	const struct api_ca *ca = api_ca_get(manager_store(m));

	if (ca)
		return ca;
	if (r->role != ACCESS_ADMIN && r->caller.kind != CALLER_OIDC) {
		api_reply_fail(
			r, -ENOENT,
			"this swarm has no API CA yet: an admin creates it with `shoal token "
			"ca`");
		return NULL;
	}
	ca_create(r, m, false, again);
	return NULL;
}

static int body_csr_read(struct api_req *r, struct csr **ret)
{
	struct certificate_body body = {0};
	int rc = api_req_read(r, &certificate_body_table, &body, &r->err);

	if (rc == 0)
		rc = csr_read(body.csr, strlen(body.csr), ret, &r->err);
	table_done(&certificate_body_table, &body);
	return rc;
}

int token_certificate_issue(struct manager *m, const struct access_token *t, const struct csr *csr,
			    struct buf *ret, struct err *e)
{
	const struct token_time now = tokens_now(m);
	const struct api_cert_token token = {.id = t->o.id,
					     .name = t->spec.name,
					     .expires_ns = access_token_expiry(t, now.clock),
					     .now_ns = now.ns};
	const struct api_ca *ca = api_ca_get(manager_store(m));
	CLEANUP(api_signer_done) struct api_signer signer = {0};
	auto_cert *cert = NULL;
	int rc = api_signer_read(ca->cert, ca->key.p, ca->key.n, &signer, e);

	if (rc == 0)
		rc = api_cert_client(&signer, csr, &token, &cert, e);
	return rc < 0 ? rc : cert_write(cert, ret, e);
}

static void token_certificate_ready(struct api_req *r, struct manager *m)
{
	const struct access_token *t = tokens_resolve(r, m);
	const struct token_time now = tokens_now(m);
	auto_buf pem = BUF_INIT(LIMIT_PEM);
	auto_csr *csr = NULL;

	if (!t)
		return;
	str_set(&r->subject, t->spec.name);
	if (access_token_expired(t, now.ns, now.clock)) {
		api_reply_fail(r, -EINVAL, "token %s has expired: create a new one", t->spec.name);
		return;
	}
	if (body_csr_read(r, &csr) < 0) {
		api_reply_error(r, &r->err);
		return;
	}
	if (!access_ca_need(r, m, token_certificate_ready))
		return;
	if (token_certificate_issue(m, t, csr, &pem, &r->err) < 0)
		api_reply_error(r, &r->err);
	else
		pem_reply(r, "Certificate", buf_text(&pem));
}

/* It needs a barrier, because the token may just have been created on another manager. */
void token_certificate_handler(struct api_req *r)
{
	api_manager_barrier(r, token_certificate_ready);
}

/* Returns the CAs of the operator's server certificate, or NULL if the server has none. */
static const char *operator_roots(const struct api_req *r)
{
	const struct api_auth *auth = api_req_authenticator(r);

	return auth ? auth->server_roots : NULL;
}

const char *access_server_roots(const struct api_req *r, struct manager *m)
{
	return operator_roots(r) ? operator_roots(r) : api_ca_get(manager_store(m))->cert;
}

static void access_ca_ready(struct api_req *r, struct manager *m)
{
	if (access_ca_need(r, m, access_ca_ready))
		pem_reply(r, "Certificates", access_server_roots(r, m));
}

void access_ca_handler(struct api_req *r)
{
	if (operator_roots(r))
		pem_reply(r, "Certificates", operator_roots(r));
	else
		api_manager_read(r, access_ca_ready);
}

static void access_ca_rotate_ready(struct api_req *r, struct manager *m)
{
	ca_create(r, m, true, access_ca_ready);
}

/* The response has the new CA, because a remote client cannot connect again without it. */
void access_ca_rotate_handler(struct api_req *r)
{
	json_auto_t *options = json_loadb(buf_text(r->body), r->body->len, 0, NULL);

	if (r->body->len > 0 && (!json_is_object(options) || json_object_size(options) > 0))
		api_reply_fail(r, -EINVAL,
			       "replacing the API CA takes no options: send no body, or {}");
	else
		api_manager_read(r, access_ca_rotate_ready);
}
