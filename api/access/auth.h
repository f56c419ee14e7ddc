/*
 * Authentication of TLS clients, and the API server's certificate from the swarm.
 *
 * The daemon creates one struct api_auth if it has remote clients. It is the router's
 * authenticator: it checks bearer tokens, the certificates of tokens, and certificates from the
 * operator's CA. It also closes connections whose credentials are no longer valid.
 */
#pragma once

#include "api/cluster/swarm.h"
#include "base/crypt/x509.h"

struct api_auth;

struct api_auth_config {
	uv_loop_t *loop;
	struct api_router *router;
	struct http_server *server;
	struct api_swarm *swarm;
	/* --tls-swarm: keep the server supplied with a certificate from the swarm's API CA. */
	bool swarm_certificate;
	const struct strs *names; /* --tls-san; copied; may be NULL */
};

/* Installs itself in the router. Create it after the swarm, whose manager may be running. */
struct api_auth *api_auth_new(const struct api_auth_config *config);
/* Frees `a`, which may be NULL. Call it after the server has closed, and before the swarm does. */
void api_auth_close(struct api_auth *a);
/* Tells `a`, which may be NULL, that the manager has started or is stopping (`m` is NULL). */
void api_auth_manager(struct api_auth *a, struct manager *m);

/*
 * Sets the operator's CAs (--tlsverify with --tlscacert), whose client certificates are admin. NULL
 * means none. It takes its own references, and closes the connections of CAs that are now missing.
 */
void api_auth_client_roots(struct api_auth *a, const struct certs *roots);
/*
 * Sets the PEM certificates that GET /access/ca returns for a server with the operator's
 * certificate: --tlscacert if it verifies that certificate, or else the last one of its chain.
 */
void api_auth_server_roots(struct api_auth *a, const char *pem);
/* Returns why the server has no certificate from the swarm, for `info`; or NULL. Accepts NULL. */
const char *api_auth_trouble(const struct api_auth *a);

/* Checks a value of --tls-san: a DNS name, optionally with a wildcard, or an IP address. */
int api_auth_name_check(const char *name, struct err *e);

/* Registers /tokens and /access/ca. Every daemon does so, with or without TLS. */
void api_tokens_add(struct api_router *r, struct api_swarm *swarm);
