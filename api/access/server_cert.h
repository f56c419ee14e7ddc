/*
 * The API server's certificate from the swarm (--tls-swarm).
 *
 * Every manager has the API CA's key, so it issues its own certificate, for a key that exists only
 * in memory. It issues another when half of the lifetime has passed, the host's names change or
 * the CA is replaced.
 */
#pragma once

#include "api/access/auth.h"

struct server_cert;

struct server_cert *server_cert_new(const struct api_auth_config *config);
/* The other functions accept NULL. This one does not touch the server, which may be closed. */
void server_cert_close(struct server_cert *s);
/* Sets the manager. Without one, the certificate is withdrawn. */
void server_cert_manager(struct server_cert *s, struct manager *m);
/* Tells `s` that the store may now have a new CA. */
void server_cert_store_changed(struct server_cert *s);
/* Returns why the certificate is missing or cannot be renewed; or NULL. */
const char *server_cert_trouble(const struct server_cert *s);
