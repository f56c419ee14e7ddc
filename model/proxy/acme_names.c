/*
 * Which names get certificates by ACME. See acme_names.h.
 */
#include "model/proxy/acme_names.h"

#include <string.h>

#include "base/str.h"
#include "model/proxy/acme_dns.h"

bool acme_is_configured(const struct acme_settings *s)
{
	return str_is_set(s->email) || strcmp(s->directory, ACME_DIRECTORY_DEFAULT) != 0;
}

bool acme_covers(const struct acme_settings *s, const char *host)
{
	static const char *const private_domains[] = {
		".alt",      ".arpa",     ".corp",    ".example", ".home",
		".internal", ".intranet", ".invalid", ".lan",     ".localdomain",
		".onion",    ".private",  ".test"};
	const char *top = strrchr(host, '.');

	if (!acme_is_configured(s) || !top || (*host == '*' && !acme_dns_secret(s, host)) ||
	    !top[strspn(top, ".0123456789")] || strcmp(top, ".localhost") == 0 ||
	    strcmp(top, ".local") == 0)
		return false;
	for (size_t i = 0; i < ARRAY_LEN(private_domains); i++)
		if (strcmp(top, private_domains[i]) == 0)
			return str_is_set(s->ca); /* a CA with a root of its own is a private one */
	return true;
}
