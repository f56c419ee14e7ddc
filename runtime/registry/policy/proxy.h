/*
 * Choosing the proxy for a request.
 *
 * Operators write their proxy settings for dockerd, so these follow the rules of Go's
 * x/net/http/httpproxy. libcurl's own rules differ and are switched off. Nothing here does I/O.
 */
#pragma once

#include "runtime/registry/policy/origin.h"
#include "runtime/registry/policy/settings.h"

/*
 * Returns the proxy's URL for requests to `target`, or NULL for a direct connection. The URL may
 * contain a password. The caller frees it.
 */
char *proxy_for(const struct registry_proxies *p, const struct origin *target);
/* Returns the URL with port 1080 if the setting is an HTTP proxy without a port, or else NULL. */
char *proxy_at_old_port(const struct registry_proxies *p, const struct origin *target);
/* Rewrites a proxy setting so that libcurl reads it as Go does. Returns NULL if it is unset. */
char *proxy_url(const char *setting);
/*
 * Translates no-proxy for a program that uses libcurl's rules, such as git. The result is exact for
 * `url`, which may be NULL. For other hosts it lacks the entries with a port. The caller frees it.
 */
char *proxy_bypass_list(const struct registry_proxies *p, const char *url);
/* Returns libcurl's error message, or `fallback` if it is empty or may quote a proxy's password. */
const char *proxy_safe_message(const char *message, const char *fallback);
