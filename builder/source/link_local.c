/*
 * Checks the peers of downloads and git commands. See link_local.h.
 */
#include "builder/source/link_local.h"

#include "base/addr.h"
#include "base/metadata_addr.h"
#include "base/str.h"

#define DNS_PORT 53

bool source_link_local_is_allowed(const struct build_job *job)
{
	return str_same(job->request->run.network, "host") && !job->host->deny_host_network;
}

int source_peer_check(const struct sockaddr *to, struct err *e)
{
	char text[NET_IP_TEXT];
	struct net_ip ip;
	uint16_t port;

	if (net_ip_from_sockaddr(to, &ip, &port) < 0 || port == DNS_PORT)
		return 0;
	ip = net_ip_unmap(ip);
	if (!net_ip_is_link_local(&ip) && !net_ip_is_metadata(&ip))
		return 0;
	return err_set(e, -EPERM,
		       "%s is a link-local address, which a build reaches only with --network=host",
		       net_ip_format(&ip, text));
}
