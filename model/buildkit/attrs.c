/*
 * The options of a build. See attrs.h.
 */
#include "model/buildkit/attrs.h"

#include <arpa/inet.h>
#include <inttypes.h>
#include <string.h>

#include "base/mem.h"
#include "base/str.h"

void bk_attr_set(struct bk_solve_request *r, const char *prefix, const char *key, const char *value)
{
	auto_free char *name = xasprintf("%s%s", prefix, key);

	if (value)
		strmap_set(&r->frontend_attrs, name, value);
}

void bk_attr_append(struct bk_solve_request *r, const char *key, const char *value)
{
	const char *before = strmap_get(&r->frontend_attrs, key);
	auto_free char *list = before ? xasprintf("%s,%s", before, value) : xstrdup(value);

	bk_attr_set(r, "", key, list);
}

void bk_entitlement_add(struct bk_solve_request *r, const char *entitlement)
{
	if (*entitlement && !strs_has(&r->entitlements, entitlement))
		strs_add(&r->entitlements, entitlement);
}

void bk_ulimit_add(struct bk_solve_request *r, const char *name, int64_t soft, int64_t hard)
{
	auto_free char *text = xasprintf("%s=%" PRId64 ":%" PRId64, name, soft, hard);

	bk_attr_append(r, "ulimit", text);
}

void bk_network_set(struct bk_solve_request *r, const char *mode)
{
	if (!str_is_set(mode) || strcmp(mode, "default") == 0)
		return;
	bk_attr_set(r, "", "force-network-mode", mode);
	if (strcmp(mode, "host") == 0)
		bk_entitlement_add(r, "network.host");
}

char *bk_context_key(const char *name)
{
	const char *hub = str_has_prefix(name, "docker.io/library/") ? "docker.io/library/"
			  : str_has_prefix(name, "docker.io/")       ? "docker.io/"
								     : "";
	char *key = xstrdup(name + strlen(hub)), *tag = strrchr(key, ':');

	if (tag && strcmp(tag, ":latest") == 0)
		*tag = '\0';
	return key;
}

int bk_host_parse(const char *text, struct strs *ret, struct err *e)
{
	size_t n = strcspn(text, strchr(text, '=') ? "=" : ":");
	const char *given = text[n] ? text + n + 1 : "";
	bool brackets = given[0] == '[' && given[strlen(given) - 1] == ']';
	auto_free char *address =
		brackets ? xstrndup(given + 1, strlen(given) - 2) : xstrdup(given);
	auto_free char *entry = xasprintf("%.*s=%s", (int)n, text, address);
	struct in6_addr parsed;

	if (n == 0 || strchr(entry, ',') ||
	    (strcmp(address, HOST_GATEWAY) != 0 && inet_pton(AF_INET, address, &parsed) != 1 &&
	     inet_pton(AF_INET6, address, &parsed) != 1))
		return err_set(e, -EINVAL, "invalid host %s: it must be of the form NAME:ADDRESS",
			       text);
	strs_add(ret, entry);
	return 0;
}
