/*
 * Handlers for /oidc: the rules, and the exchange of a verified identity for an API token.
 */
#include <stdio.h>
#include <string.h>

#include "api/access/oidc_set.h"
#include "api/access/sso.h"
#include "api/access/tokens.h"
#include "api/error.h"
#include "base/crypt/secret_memory.h"
#include "base/limits/crypt.h"
#include "base/limits/daemon.h"
#include "base/str.h"
#include "manager/manager_oidc.h"
#include "model/value/identity.h"

/* Rules */

/* Returns a shallow copy with the provider's settings. */
static struct oidc_rule rule_view(const struct store *s, const struct oidc_rule *rule)
{
	struct oidc_rule view = *rule;

	view.spec = oidc_rule_complete(s, &rule->spec);
	return view;
}

static bool rule_write(void *state, const struct store *s, const struct object *o, struct buf *ret)
{
	const struct oidc_rule view = rule_view(s, (const struct oidc_rule *)o);

	(void)json_write(&oidc_rule_table, &view, ret);
	unconfirmed_member_add(ret, s, o);
	return true;
}

static void rule_list_ready(struct api_req *r, struct manager *m)
{
	api_list_reply(r, m, &(struct api_list){.kind = KIND_OIDC_RULE, .write = rule_write});
}

static void rule_inspect_ready(struct api_req *r, struct manager *m)
{
	const struct oidc_rule *rule = api_find(r, m, KIND_OIDC_RULE);
	struct buf json = BUF_INIT(LIMIT_HTTP_ANSWER);

	if (!rule)
		return;
	(void)rule_write(NULL, manager_store(m), &rule->o, &json);
	api_reply_json(r, 200, &json);
}

static void rule_remove_handler(struct api_req *r)
{
	const struct control_request request = {.op = CONTROL_OIDC_REMOVE,
						.id = (char *)(uintptr_t)r->vars[0]};

	api_control(r, &request, 204, NULL);
}

/* The exchange */

struct exchange_body {
	char *csr;
};
static const struct field exchange_body_fields[] = {
	FIELD_STR(struct exchange_body, 0, csr, "CSR", 0)};
static TABLE_DEFINE(exchange_body, exchange_body_fields);

/* The members are borrowed. */
struct exchange_result {
	char *id, *name, *text, *certificate, *ca, *role, *identity;
	int64_t expires;
};
#define T struct exchange_result
static const struct field exchange_result_fields[] = {
	FIELD_STR(T, 0, id, "ID", 0),
	FIELD_STR(T, 0, name, "Name", 0),
	FIELD_STR(T, 0, text, "Token", 0),
	FIELD_TIME(T, 0, expires, "ExpiresAt", 0),
	FIELD_STR(T, 0, role, "Role", 0),
	FIELD_STR(T, 0, identity, "Identity", 0),
	FIELD_STR(T, 0, certificate, "Certificate", FIELD_OMIT),
	FIELD_STR(T, 0, ca, "CA", FIELD_OMIT),
};
#undef T
static TABLE_DEFINE(exchange_result, exchange_result_fields);

/* An exchange in progress, in locked memory. */
struct oidc_exchange {
	struct api_req *r;
	struct csr *csr; /* NULL unless the client wants a certificate */
	char secret[ACCESS_SECRET_LEN + 1];
	char text[ACCESS_TOKEN_LEN + 1];
};

static void oidc_exchange_free(void *state)
{
	struct oidc_exchange *x = state;

	csr_free(x->csr);
	secret_free(x, sizeof *x);
}

static void oidc_exchange_reply(struct oidc_exchange *x, struct manager *m,
				const struct access_token *t)
{
	struct exchange_result result = {
		.id = t->o.id, .name = t->spec.name, .text = x->text, .expires = t->expires};
	struct buf json = BUF_SECRET(LIMIT_JSON_BODY);
	auto_buf pem = BUF_INIT(LIMIT_PEM);

	if (x->csr && token_certificate_issue(m, t, x->csr, &pem, &x->r->err) < 0) {
		api_reply_error(x->r, &x->r->err);
		return;
	}
	result.role = (char *)(uintptr_t)access_role_text(t->spec.role);
	result.identity = t->identity;
	result.certificate = pem.p;
	result.ca = x->csr ? (char *)(uintptr_t)access_server_roots(x->r, m) : NULL;
	(void)snprintf(x->text, sizeof x->text, ACCESS_TOKEN_PREFIX "%s-%s", t->o.id, x->secret);
	(void)json_write(&exchange_result_table, &result, &json);
	person_member_add(&json, "Person", t->identity);
	http_reply_header(x->r->http, "Cache-Control", "no-store");
	api_reply_json(x->r, 201, &json);
}

static void oidc_exchange_ended(void *arg, int status, const struct control_answer *answer,
				const struct err *e)
{
	struct oidc_exchange *x = arg;
	struct manager *m = api_pending_end(x->r, status, e) ? api_manager(x->r) : NULL;
	const struct object *token;

	if (!m)
		return;
	x->r->recorded = answer->recorded;
	token = store_get(manager_store(m), KIND_TOKEN, answer->id);
	if (token)
		oidc_exchange_reply(x, m, (const struct access_token *)token);
	else
		api_reply_fail(x->r, -EAGAIN,
			       "the new token was revoked at once, or has not reached this "
			       "manager: try again");
}

static int oidc_exchange_read(struct api_req *r, struct csr **ret)
{
	struct exchange_body body = {0};
	int rc = r->body->len ? tokens_body_read(r, &exchange_body_table, &body) : 0;

	if (rc == 0 && body.csr)
		rc = csr_read(body.csr, strlen(body.csr), ret, &r->err);
	table_done(&exchange_body_table, &body);
	return rc;
}

/* Only the web UI has a redirect URI that ends in /ui/, and it needs no certificate. */
static enum token_client exchange_client(const struct api_req *r, const struct csr *csr)
{
	if (!identity_is_person(r->caller.identity))
		return TOKEN_CLIENT_UNKNOWN;
	return !csr && str_has_suffix(str_or_empty(http_req_arg(r->http, "redirect_uri")), "/ui/")
		       ? TOKEN_CLIENT_BROWSER
		       : TOKEN_CLIENT_CLI;
}

static void oidc_exchange_ready(struct api_req *r, struct manager *m)
{
	uint8_t hash[SHA256_LEN];
	struct access_token token = {.hash = {hash, sizeof hash}};
	const struct control_request request = {
		.op = CONTROL_OIDC_EXCHANGE, .id = r->subject_id, .token = &token};
	auto_csr *csr = NULL;
	struct oidc_exchange *x;

	if (oidc_exchange_read(r, &csr) < 0) {
		api_reply_error(r, &r->err);
		return;
	}
	if (csr && !access_ca_need(r, m, oidc_exchange_ready))
		return;
	token.client = exchange_client(r, csr);
	x = secret_new(sizeof *x);
	x->r = r;
	x->csr = TAKE_PTR(csr);
	access_secret_new(x->secret, hash);
	api_req_own(r, x, api_pending_cancel, oidc_exchange_free);
	api_pending_set(r, api_control_send(r, m, &request, oidc_exchange_ended, x));
}

static void oidc_logout_handler(struct api_req *r)
{
	const struct control_request request = {.op = CONTROL_TOKEN_REMOVE, .id = r->caller.token};

	if (r->token && r->token->rule)
		api_control(r, &request, 204, NULL);
	else
		api_reply_fail(r, -EINVAL,
			       "cannot sign out: no OIDC rule has issued these credentials; an "
			       "admin revokes other tokens with `shoal token rm`");
}

void oidc_routes_add(struct api_router *r, struct api_swarm *swarm)
{
	static const struct api_route routes[] = {
		{"GET", "/oidc/rules", api_swarm_read, API_BODY_NONE, rule_list_ready},
		{"GET", "/oidc/rules/{id}", api_swarm_read, API_BODY_NONE, rule_inspect_ready},
		{"PUT", "/oidc/rules/{id}", oidc_set_handler, API_BODY_JSON, NULL},
		{"DELETE", "/oidc/rules/{id}", rule_remove_handler, API_BODY_NONE, NULL},
		{"POST", "/oidc/rules/{id}/token", api_swarm_read, API_BODY_JSON,
		 oidc_exchange_ready},
		{"GET", "/oidc/login/providers", sso_providers_handler, API_BODY_NONE, NULL},
		{"GET", "/oidc/login/url", sso_url_handler, API_BODY_NONE, NULL},
		{"POST", "/oidc/login", api_swarm_read, API_BODY_JSON, oidc_exchange_ready},
		{"POST", "/oidc/logout", oidc_logout_handler, API_BODY_NONE, NULL},
	};

	api_router_add(r, routes, ARRAY_LEN(routes), swarm);
}
