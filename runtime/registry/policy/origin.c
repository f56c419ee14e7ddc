/*
 * The origin of a URL. See origin.h.
 */
#include "runtime/registry/policy/origin.h"

#include <ctype.h>
#include <stdio.h>
#include <string.h>

#include <curl/curl.h>

#include "base/mem.h"

void host_port_split(const char *text, struct host_port *ret)
{
	const char *bracket = *text == '[' ? strchr(text, ']') : NULL;
	const char *colon = strchr(bracket ? bracket : text, ':');
	const char *host = bracket ? text + 1 : text, *end;
	char *rest;

	if (colon && strchr(colon + 1, ':')) /* a bare IPv6 address */
		colon = NULL;
	end = bracket ? bracket : colon ? colon : text + strlen(text);
	*ret = (struct host_port){0};
	for (size_t i = 0; host + i < end && i < sizeof ret->host - 1; i++)
		ret->host[i] = (char)tolower((unsigned char)host[i]);
	if (!colon || !colon[1])
		return;
	ret->port = strtol(colon + 1, &rest, 10);
	if (*rest || ret->port < 1 || ret->port > UINT16_MAX)
		ret->port = -1;
}

static void origin_fill(struct origin *o, bool tls, const char *host, const char *port)
{
	struct host_port parts;
	bool ip6 = *host == '[';
	int n;

	host_port_split(host, &parts);
	o->tls = tls;
	o->port = (uint16_t)strtoul(port, NULL, 10);
	memcpy(o->host, parts.host, sizeof o->host);
	n = snprintf(o->name, sizeof o->name, "%s%s%s", ip6 ? "[" : "", parts.host, ip6 ? "]" : "");
	if (!origin_has_default_port(o))
		(void)snprintf(o->name + n, sizeof o->name - (size_t)n, ":%u", o->port);
}

int origin_parse(const char *url, struct origin *ret)
{
	CURLU *u = curl_url();
	char *scheme = NULL, *host = NULL, *port = NULL;
	bool ok = u && url && curl_url_set(u, CURLUPART_URL, url, 0) == CURLUE_OK &&
		  curl_url_get(u, CURLUPART_SCHEME, &scheme, 0) == CURLUE_OK &&
		  curl_url_get(u, CURLUPART_HOST, &host, 0) == CURLUE_OK &&
		  curl_url_get(u, CURLUPART_PORT, &port, CURLU_DEFAULT_PORT) == CURLUE_OK &&
		  (strcmp(scheme, "https") == 0 || strcmp(scheme, "http") == 0) &&
		  strlen(host) < ORIGIN_HOST;

	*ret = (struct origin){0};
	if (ok)
		origin_fill(ret, strcmp(scheme, "https") == 0, host, port);
	curl_free(scheme);
	curl_free(host);
	curl_free(port);
	curl_url_cleanup(u);
	return ok ? 0 : -EINVAL;
}

bool origin_equal(const struct origin *a, const struct origin *b)
{
	return a->tls == b->tls && a->port == b->port && strcmp(a->host, b->host) == 0;
}

bool origin_has_default_port(const struct origin *o)
{
	return o->port == (o->tls ? 443 : 80);
}

bool origin_is_loopback(const struct origin *o)
{
	struct net_ip ip;

	return strcmp(o->host, "localhost") == 0 ||
	       (net_ip_parse(o->host, &ip) == 0 && net_ip_is_loopback(&ip));
}
