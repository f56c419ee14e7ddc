/*
 * The health URL for load balancers, and the certificate for clients that name no known host.
 */
#include "agent/proxy/config/rules.h"
#include "base/clock.h"
#include "base/crypt/site_cert.h"
#include "base/limits/network/proxy_config.h"

#define CLOSED ":closed" /* a key of hosts.map that no host can have */

/* clang-format off */
static const char health_rules[] =
	" http-request set-log-level silent if health !routed\n"
	REPLY(503, "This node should get no requests.")
	" if health !routed { str(" CLOSED "),map_str(hosts.map) -m found }\n"
	REPLY(200, "OK") " if health !routed\n";
/* clang-format on */

void proxy_health_rules_render(struct buf *b)
{
	(void)buf_adds(b, health_rules);
}

void proxy_config_health(struct proxy_config *c, bool healthy)
{
	if (healthy)
		proxy_entry_remove(c, proxy_entry_find(c, ENTRY_HOST, CLOSED));
	else
		proxy_entry_set(c, proxy_entry_claim(c, NULL, ENTRY_HOST, CLOSED), "1",
				QUEUE_ROUTES);
}

/* Its issuer is discarded, so no client trusts it, and it reveals no route's name. */
int proxy_fallback_certificate_render(proxy_file_fn *write_file, void *arg, struct err *e)
{
	CLEANUP(api_signer_done) struct api_signer issuer = {0};
	auto_buf pem = BUF_SECRET(LIMIT_PROXY_PEM);
	auto_site_cert cert = {0};

	if (site_signer_new("none", &issuer, e) < 0 ||
	    site_cert_issue(&issuer, "unknown-host.invalid", clock_wall_ns(), &cert, e) < 0)
		return err_wrap(e, "cannot create the certificate for unknown hosts");
	(void)buf_add(&pem, cert.chain.p, cert.chain.len);
	(void)buf_add(&pem, cert.key.p, cert.key.len);
	return write_file(arg, FALLBACK_CERTIFICATE, pem.p, pem.len, e);
}
