/*
 * Lists the keys of the nftables maps that translate published ports. See published_ports.h.
 */
#include "net/published_ports.h"

#include <jansson.h>
#include <netinet/in.h>

#include "base/limits/network/balancer.h"
#include "base/mem.h"
#include "base/str.h"
#include "base/table/table.h"
#include "net/firewall/nft.h"

/* nft prints a protocol's number if the host has no /etc/protocols. */
static const char *protocol_read(const json_t *value)
{
	const char *name = json_string_value(value);

	if (str_same(name, "udp") || json_integer_value(value) == IPPROTO_UDP)
		return "udp";
	return str_same(name, "sctp") || json_integer_value(value) == IPPROTO_SCTP ? "sctp" : "tcp";
}

/* A key consists of an optional address or subnet, a protocol and a port. */
static void key_add(const json_t *key, uint8_t family, struct net_host_ports *ret)
{
	const size_t first = json_array_size(key) == 3;
	const json_t *at = first ? json_array_get(key, 0) : NULL;
	const json_t *prefix = json_object_get(at, "prefix");
	struct net_host_port p = {
		.on.ip.family = family,
		.protocol = protocol_read(json_array_get(key, first)),
		.port = (uint16_t)json_integer_value(json_array_get(key, first + 1))};

	at = prefix ? json_object_get(prefix, "addr") : at;
	if (json_is_string(at) && net_ip_parse(json_string_value(at), &p.on.ip) == 0)
		p.on.len = (uint8_t)(prefix ? json_integer_value(json_object_get(prefix, "len"))
					    : 8 * net_ip_size(family));
	if (p.port)
		*LIST_ADD(ret) = p;
}

int net_published_ports_read(const struct net_host *h, struct net_host_ports *ret, struct err *e)
{
	static const struct {
		const char *table_family, *name;
		uint8_t family;
	} maps[] = {
		{"inet", "ports", AF_INET},    {"inet", "ports6", AF_INET6},
		{"inet", "ports_at", AF_INET}, {"inet", "ports_at6", AF_INET6},
		{"ip", "ports", AF_INET},      {"ip6", "ports", AF_INET6},
		{"ip", "ports_on", AF_INET},   {"ip6", "ports_on", AF_INET6},
	};

	for (size_t i = 0; i < ARRAY_LEN(maps); i++) {
		auto_free char *request =
			xasprintf("{\"nftables\":[{\"list\":{\"map\":{\"family\":\"%s\","
				  "\"table\":\"shoal_%s\",\"name\":\"%s\"}}}]}",
				  maps[i].table_family, h->tag, maps[i].name);
		auto_buf text = BUF_INIT(LIMIT_BALANCE_SCRIPT);
		json_auto_t *all = NULL;
		const json_t *map, *element;
		int rc = nft_request(request, NFT_JSON, &text, e);
		size_t n;

		if (rc < 0 && rc != -ENOENT)
			return err_wrap(e, "cannot list the published ports");
		all = json_loads(buf_text(&text), 0, NULL);
		map = json_object_get(json_array_get(json_object_get(all, "nftables"), 1), "map");
		json_array_foreach (json_object_get(map, "elem"), n, element)
			key_add(json_object_get(json_array_get(element, 0), "concat"),
				maps[i].family, ret);
	}
	return 0;
}
