/*
 * Validation and choice of scopes and redirect URIs. See client.h.
 */
#include "model/oidc/client.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/buf.h"
#include "base/limits/swarm/oidc.h"
#include "base/mem.h"
#include "base/str.h"
#include "model/oidc/rule.h"

#define CALLBACK_PATH "/callback"
#define DIGITS "0123456789"
#define HOST_CHARACTERS "abcdefghijklmnopqrstuvwxyz" DIGITS "-._"

/* Returns the text after a port, or NULL if there is no valid one. */
static const char *callback_port_read(const char *text, unsigned *ret)
{
	size_t n = strspn(text, DIGITS);

	*ret = n && n <= strlen("65535") && *text != '0' ? (unsigned)strtoul(text, NULL, 10) : 0;
	return *ret && *ret <= UINT16_MAX ? text + n : NULL;
}

static bool callback_swarm_is_valid(const char *swarm)
{
	const char *rest = swarm + strspn(swarm, HOST_CHARACTERS);
	unsigned port;

	if (rest == swarm || !isalnum((unsigned char)*swarm))
		return false;
	if (*rest == ':')
		rest = callback_port_read(rest + 1, &port);
	return rest && !*rest;
}

bool oidc_callback_parse(const char *uri, struct oidc_callback *ret)
{
	static const char *const origins[] = {"http://127.0.0.1:", "http://localhost:"};
	struct oidc_callback cb = {0};
	const char *rest;

	for (size_t i = 0; i < ARRAY_LEN(origins); i++)
		if (str_has_prefix(uri, origins[i]))
			cb.origin = origins[i];
	if (!cb.origin || strlen(uri) > LIMIT_OIDC_TEXT)
		return false;
	cb.path = callback_port_read(uri + strlen(cb.origin), &cb.port);
	if (!cb.path || !str_has_prefix(cb.path, CALLBACK_PATH))
		return false;
	rest = cb.path + strlen(CALLBACK_PATH);
	if (*rest && (*rest != '/' || !callback_swarm_is_valid(rest + 1)))
		return false;
	cb.swarm = *rest ? rest + 1 : NULL;
	*ret = cb;
	return true;
}

/* Returns a provider's callback by its index, or NULL after the last. */
static const char *callback_at(const struct strs *callbacks, size_t i)
{
	if (callbacks->n == 0)
		return i == 0 ? OIDC_CALLBACK_DEFAULT : NULL;
	return i < callbacks->n ? callbacks->v[i] : NULL;
}

/* Returns whether "HOST" or "HOST:PORT" names the address, which has a port. */
static bool callback_swarm_is_at(const char *swarm, const char *address)
{
	size_t n = strlen(swarm);

	return strncasecmp(swarm, address, n) == 0 &&
	       (!address[n] || address + n == strrchr(address, ':'));
}

/* Returns the unbound callback with the address's host. [fd00::1] becomes ipv6_fd00__1. */
static char *callback_bind(const char *unbound, const char *address)
{
	bool ipv6 = *address == '[';
	int n = (int)strcspn(address + ipv6, ipv6 ? "]" : ":");
	char *ret = xasprintf("%s/%s%.*s", unbound, ipv6 ? "ipv6_" : "", n, address + ipv6);

	for (char *p = ret + strlen(unbound); *p; p++)
		*p = (char)(*p == ':' ? '_' : tolower((unsigned char)*p));
	return ret;
}

int oidc_callback_choose(const struct strs *callbacks, const char *address, char **ret,
			 struct err *e)
{
	auto_buf names = BUF_INIT(ERR_MSG_MAX);
	auto_free char *derived = NULL;
	struct oidc_callback cb;
	const char *uri;

	for (size_t i = 0; (uri = callback_at(callbacks, i)); i++) {
		if (!oidc_callback_parse(uri, &cb))
			continue;
		if (cb.swarm && callback_swarm_is_at(cb.swarm, address)) {
			*ret = xstrdup(uri);
			return 0;
		}
		if (cb.swarm)
			(void)buf_addf(&names, "%s%s", names.len ? ", " : "", cb.swarm);
		else if (!derived)
			derived = callback_bind(uri, address);
	}
	if (!derived || !oidc_callback_parse(derived, &cb))
		return err_set(
			e, -EPERM,
			"cannot sign in to %s: the provider's client is registered for %.200s; "
			"connect under that name, or ask an admin to add a callback with "
			"`shoal oidc set --callback`",
			address, names.len ? buf_text(&names) : "an unknown kind of address");
	*ret = TAKE_PTR(derived);
	return 0;
}

int oidc_redirect_check(const struct strs *callbacks, const char *uri, struct err *e)
{
	size_t origin_len = oidc_origin_len(uri);
	struct oidc_callback sent, own;

	if (origin_len && strcmp(uri + origin_len, "/ui/") == 0)
		return 0;
	if (!oidc_callback_parse(uri, &sent))
		return err_set(e, -EINVAL,
			       "the redirect URI must be like " OIDC_CALLBACK_DEFAULT
			       "/HOST or https://HOST/ui/");
	if (!sent.swarm)
		return err_set(
			e, -EINVAL,
			"the redirect URI does not end in this swarm's host name, so another "
			"swarm could use the sign-in; upgrade the shoal command");
	for (size_t i = 0; callback_at(callbacks, i); i++)
		if (oidc_callback_parse(callback_at(callbacks, i), &own) &&
		    str_same(own.origin, sent.origin) &&
		    (!own.swarm || str_same(own.path, sent.path)))
			return 0;
	return err_set(e, -EINVAL,
		       "the redirect URI is not one of the provider's callbacks, such as %.200s; "
		       "ask an admin to add it with `shoal oidc set --callback`",
		       callback_at(callbacks, 0));
}

int oidc_callbacks_check(const struct strs *callbacks, struct err *e)
{
	struct oidc_callback cb;

	if (callbacks->n > LIMIT_SSO_CALLBACKS)
		return err_set(e, -EINVAL, "it has more than %d callbacks", LIMIT_SSO_CALLBACKS);
	STRS_EACH (uri, callbacks)
		if (!oidc_callback_parse(uri, &cb))
			return err_set(
				e, -EINVAL,
				"the callback \"%.120s\" is not "
				"http://127.0.0.1:PORT/callback[/HOST[:PORT]] in lower case, or "
				"the same with localhost; the web UI's URI needs no setting",
				uri);
	return 0;
}

/* RFC 6749, section 3.3. */
static bool oauth_scope_is_valid(const char *scope)
{
	for (const char *p = scope; *p; p++)
		if (*p <= ' ' || *p > '~' || *p == '"' || *p == '\\')
			return false;
	return *scope;
}

int oidc_scopes_check(const struct strs *scopes, struct err *e)
{
	size_t total = 0;

	STRS_EACH (scope, scopes) {
		if (!oauth_scope_is_valid(scope))
			return err_set(e, -EINVAL,
				       "the scope \"%.80s\" is not one word of printable ASCII; "
				       "repeat --scope for each scope",
				       scope);
		total += strlen(scope) + 1;
	}
	if (total > LIMIT_OIDC_TEXT)
		return err_set(e, -EINVAL, "its scopes have more than %d bytes", LIMIT_OIDC_TEXT);
	return 0;
}
