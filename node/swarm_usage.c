/*
 * This node's usage reports, and the validity of its certificates, which they include.
 */
#include <string.h>

#include "node/swarm_impl.h"

static struct usage_validity validity_of(const struct cert *c)
{
	return (struct usage_validity){.not_before = cert_info(c)->not_before_ns,
				       .not_after = cert_info(c)->not_after_ns};
}

void swarm_certificates(struct swarm *s, struct usage_host *ret)
{
	auto_cert *own = NULL;
	auto_certs roots = {0};

	if (s->phase != SWARM_ACTIVE || !s->state.cert || !s->state.roots)
		return;
	if (cert_read(s->state.cert, strlen(s->state.cert), &own, NULL) == 0)
		ret->certificate = validity_of(own);
	(void)certs_read(s->state.roots, strlen(s->state.roots), &roots, NULL);
	for (size_t i = 0; i < roots.n; i++) /* during a rotation, the new root counts */
		if (cert_info(roots.v[i])->not_after_ns > ret->root.not_after)
			ret->root = validity_of(roots.v[i]);
}

void swarm_usage_requested(void *arg)
{
	usage_reporter_request(((struct swarm *)arg)->usage);
}

void swarm_usage_reported(void *arg, struct usage_report *report)
{
	struct swarm *s = arg;

	swarm_certificates(s, &report->host);
	if (s->session)
		session_client_usage(s->session, report);
}
