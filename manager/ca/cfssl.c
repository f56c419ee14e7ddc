/*
 * The client of external CAs; see cfssl.h.
 */
#include "manager/ca/cfssl.h"

#include <string.h>

#include "base/limits/crypt.h"
#include "base/log.h"
#include "base/mem.h"
#include "model/swarm/trust.h"

#define CROSS_SIGN_PROFILE "CA"
#define REASON_MAX 160 /* bytes of a CA's own error message that are passed on */

struct cfssl_call {
	struct cfssl_request request; /* only `arg` and the callbacks are still valid */
	struct ca_transport transport;
	struct external_cas cas;
	size_t next; /* index into `cas` */
	char *root;
	json_t *body; /* without the options of each CA */
	void *post;
	struct err failed; /* the latest failure */
};

static void call_free(struct cfssl_call *c)
{
	external_cas_done(&c->cas);
	free(c->root);
	json_decref(c->body);
	free(c);
}

static json_t *body_make(const char *csr, const struct cert_request *node)
{
	const char *role;
	json_t *hosts;

	if (!node)
		return json_pack("{ssss}", "certificate_request", csr, "profile",
				 CROSS_SIGN_PROFILE);
	role = cert_role_text(node->role);
	hosts = json_pack("[ss]", role, node->node_id);
	if (node->role == CERT_ROLE_MANAGER)
		(void)json_array_append_new(hosts, json_string("swarm-ca"));
	return json_pack("{sssos{sss[{ssss}]}}", "certificate_request", csr, "hosts", hosts,
			 "subject", "CN", node->node_id, "names", "O", node->cluster_id, "OU",
			 role);
}

/* The caller frees the result. */
static char *body_text(json_t *common, const struct external_ca *ca)
{
	json_t *body = json_copy(common);
	size_t n;
	char *text;

	LIST_EACH (option, &ca->options)
		if (!json_object_get(body, option->key))
			(void)json_object_set_new(body, option->key, json_string(option->value));
	n = json_dumpb(body, NULL, 0, JSON_COMPACT);
	text = xcalloc(n + 1, 1);
	(void)json_dumpb(body, text, n, JSON_COMPACT);
	json_decref(body);
	return text;
}

/* Returns the server's reason as an error, in printable ASCII for logs and terminals. */
static int refusal_error(int status, const json_t *response, struct err *e)
{
	const json_t *first = json_array_get(json_object_get(response, "errors"), 0);
	const char *message = json_string_value(json_object_get(first, "message"));
	auto_free char *reason = xstrndup(message ? message : "no reason was given", REASON_MAX);

	for (char *p = reason; *p; p++)
		if (*p < ' ' || *p > '~')
			*p = '?';
	return err_set(e, -EPROTO, "it refused the request with status %d: %s", status, reason);
}

static int response_read(int status, const struct buf *body, struct cert **ret, struct err *e)
{
	json_t *response = json_loadb(buf_text(body), body->len, 0, NULL);
	const char *pem = json_string_value(
		json_object_get(json_object_get(response, "result"), "certificate"));
	int rc = 0;

	if (status == 200 && !response)
		rc = err_set(e, -EPROTO, "its response is not JSON");
	else if (status != 200 || !json_is_true(json_object_get(response, "success")))
		rc = refusal_error(status, response, e);
	else if (!pem || cert_read(pem, strlen(pem), ret, NULL) < 0)
		rc = err_set(e, -EPROTO, "its response has no valid certificate");
	json_decref(response);
	return rc;
}

static void failure_note(struct cfssl_call *c, const struct err *why)
{
	(void)err_set(&c->failed, -EAGAIN, "external CA %.120s: %s", c->cas.list.v[c->next - 1].url,
		      err_text(why));
	log_debug("%s", c->failed.msg);
	if (c->cas.list.n > 1 && c->next == c->cas.list.n)
		(void)err_wrap(&c->failed, "all %zu external CAs failed; the last", c->cas.list.n);
}

static void call_posted(void *arg, int status, const struct buf *body, const struct err *e);

/* Returns false if no URL is left. */
static bool call_next(struct cfssl_call *c)
{
	while (c->next < c->cas.list.n) {
		const struct external_ca *ca = &c->cas.list.v[c->next++];
		auto_free char *json = body_text(c->body, ca);
		struct err e = ERR_INIT;

		c->post = c->transport.post(c->transport.arg, ca->url, c->root, json, call_posted,
					    c, &e);
		if (c->post)
			return true;
		failure_note(c, &e);
	}
	return false;
}

static void call_posted(void *arg, int status, const struct buf *body, const struct err *e)
{
	struct err why = status < 0 ? *e : ERR_INIT;
	auto_buf pem = BUF_INIT(LIMIT_PEM);
	struct cfssl_call *c = arg;
	auto_cert *cert = NULL;
	int rc = status < 0 ? status : response_read(status, body, &cert, &why);

	if (rc == 0 && c->request.check(c->request.arg, cert, &why) < 0)
		rc = err_wrap(&why, "it returned an unusable certificate");
	if (rc == 0)
		rc = cert_write(cert, &pem, &why);
	if (rc < 0)
		failure_note(c, &why);
	if (rc < 0 && call_next(c))
		return;
	c->request.done(c->request.arg, rc < 0 ? NULL : buf_text(&pem), &c->failed);
	call_free(c);
}

struct cfssl_call *cfssl_sign(const struct cfssl_request *r, struct err *e)
{
	struct cfssl_call *c = xcalloc(1, sizeof *c);

	c->request = *r;
	c->transport = *r->transport;
	c->root = xstrdup(r->root);
	c->body = body_make(r->csr, r->node);
	trust_externals(r->cluster, r->root, &c->cas);
	if (!c->body)
		(void)err_set(&c->failed, -EINVAL, "the certificate request is not text");
	else if (!c->transport.post || c->cas.list.n == 0)
		(void)err_set(&c->failed, -ENOKEY, "no external CA is available for this root");
	else if (call_next(c))
		return c;
	(void)err_set(e, c->failed.code, "%s", c->failed.msg);
	call_free(c);
	return NULL;
}

void cfssl_cancel(struct cfssl_call *c)
{
	if (!c)
		return;
	c->transport.cancel(c->post);
	call_free(c);
}
