/*
 * Reporting the clients that have reached their limit of connections.
 *
 * HAProxy closes their connections before it could log them, so each sample of its counters also
 * lists such clients. One may be a load balancer that nobody has declared, which is why the report
 * also becomes a part of the node's status.
 */
#include <string.h>

#include "agent/proxy/proxy_impl.h"
#include "base/limits/network/proxy_front.h"
#include "base/log.h"
#include "base/str.h"

#define KEY ": key="
#define MAPPED "::ffff:"

/* Returns the address of the first row of `show table`, or NULL. The caller frees it. */
static char *refused_client(const char *reply)
{
	const char *key = reply ? strstr(reply, KEY) : NULL;
	bool v4;

	if (!key)
		return NULL;
	key += strlen(KEY);
	v4 = str_has_prefix(key, MAPPED);
	key += v4 ? strlen(MAPPED) : 0;
	return xasprintf("%.*s%s", (int)strspn(key, "0123456789abcdef:."), key, v4 ? "" : "/64");
}

void proxy_refusals_read(struct proxy *p, const char *reply)
{
	/* A process that is about to be replaced may have other settings. */
	auto_free char *client = p->reload_due ? NULL : refused_client(reply), *text = NULL;
	uint64_t age_ms = p->sampled_ms - p->refusal_ms;

	if (!client && age_ms > LIMIT_PROXY_REFUSAL_STATUS_MS)
		str_set(&p->refusal, NULL);
	if (!client || (p->refusal && age_ms < LIMIT_PROXY_REFUSAL_LOG_MS))
		return;
	text = xasprintf(
		"refused connections from %s, which has reached the limit of %u; if it is a "
		"load balancer, declare it with `shoal proxy enable --trusted-proxy`, or "
		"else raise --max-client-connections",
		client, proxy_client_connections(&p->front, (uint32_t)p->usage.connections_max));
	log_warn("proxy: %s", text);
	p->refusal_ms = p->sampled_ms;
	if (!p->refusal) /* each change of the status is a Raft entry */
		p->refusal = TAKE_PTR(text);
}
