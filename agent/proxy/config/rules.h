/*
 * The sections of haproxy.cfg, which render.c assembles. README.md has the reasons for the rules.
 */
#pragma once

#include "agent/proxy/config/config_impl.h"

/* A field of the route's value in a map, and a test of the flags in that value. */
#define FIELD(n) "var(txn.route),field(" #n ",:)"
#define FLAG(letter) "{ var(txn.flags) -m sub " letter " }"
#define REPLY(status, text) \
	" http-request return status " #status " content-type text/plain string \"" text "\\n\""
/* The protocols for TLS clients, in the order of preference. render.c sets the variable. */
#define ALPN "\"$SHOAL_ALPN\""

/* frontend.c */

void proxy_frontend_render(struct buf *b, const struct proxy_layout *l, bool tls);

/*
 * peers.c
 *
 * After these rules, `src` and the log's %ci are the address of the request's client, never in the
 * IPv4-mapped form, and the header x-forwarded-proto has its scheme; ssl_fc may differ. Each
 * connection occupies the counter sc0, so a request can track only sc1 and sc2.
 */

/* Appends the rules that set sess.ip to the client's address. */
void proxy_connection_rules_render(struct buf *b);
/* Appends the rules that replace the headers which describe the client. */
void proxy_header_rules_render(struct buf *b, const struct proxy_layout *l, bool tls);

/* options.c */

/* Appends a frontend's rules for the routes whose values have flags, and the choice of a backend.
 */
void proxy_option_rules_render(struct buf *b);

/* backend_options.c */

/* Appends the rules for the options of the route that has this backend. They precede its login. */
void proxy_backend_options_render(struct buf *b, size_t backend, const struct route_options *o);

/* backend.c */

/* Appends the section "defaults tasks". */
void proxy_task_defaults_render(struct buf *b, const struct proxy_config *c);
/* `s` is NULL for a spare backend. */
void proxy_backend_render(struct buf *b, size_t backend, const struct proxy_service *s);

/* login.c */

void proxy_login_tables_render(struct buf *b);
void proxy_login_rules_render(struct buf *b, size_t backend, const struct bytes *users);
void proxy_users_render(struct buf *b, size_t backend, const struct bytes *users);
