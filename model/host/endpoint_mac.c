/*
 * Requested and derived MAC addresses. See endpoint_mac.h.
 */
#include "model/host/endpoint_mac.h"

#include <string.h>

#include "base/addr.h"
#include "base/mem.h"

bool endpoint_mac_is_derived(const struct endpoint_settings *s)
{
	struct net_mac mac, derived;
	struct net_ip ip;

	if (net_mac_parse(str_or_empty(s->mac_address), &mac) < 0 ||
	    net_ip_parse(str_is_set(s->ip) ? s->ip : str_or_empty(s->ip6), &ip) < 0)
		return false;
	derived = net_mac_from_ip(&ip);
	return memcmp(&mac, &derived, sizeof mac) == 0;
}
