/*
 * The options that registry exchanges and downloads share. See transport.h.
 */
#include "runtime/registry/http/transport.h"

void transport_options_set(CURL *c, const struct ca_store *store)
{
	(void)curl_easy_setopt(c, CURLOPT_CAINFO, store->file);
	(void)curl_easy_setopt(c, CURLOPT_CAPATH, store->dirs);
	(void)curl_easy_setopt(c, CURLOPT_PROXY_CAINFO, store->file);
	(void)curl_easy_setopt(c, CURLOPT_PROXY_CAPATH, store->dirs);
	/* By default, a SOCKS proxy may choose GSSAPI, which loads the host's mechanisms. */
	(void)curl_easy_setopt(c, CURLOPT_SOCKS5_AUTH, CURLAUTH_BASIC);
}
