/*
 * Parses the driver options of local networks.
 *
 * As in Docker, an unknown option is stored and has no effect; the caller warns about it. This file
 * does no I/O.
 */
#include "agent/network/state/network_options.h"

#include <ctype.h>
#include <stdio.h>
#include <string.h>

#include "base/limits/network/network.h"
#include "base/parse.h"

#define MTU_MIN 68    /* RFC 791 */
#define MTU_MIN6 1280 /* RFC 8200 */
#define MTU_MAX 65535
#define IFACE_PREFIX_MAX (NET_IFNAME_MAX - 5) /* leaves room for four digits */

#define OPTION_UNKNOWN 1 /* a result of the readers below */

#define DOCKER "com.docker.network."
#define OPTION_MODE DOCKER "bridge.gateway_mode_ipv"

int network_option_bool(const char *key, const char *text, bool *ret, struct err *e)
{
	if (bool_parse(text, ret) == 0)
		return 0;
	return err_set(e, -EINVAL, "the option %s takes true or false, not \"%.40s\"", key, text);
}

static int mtu_read(const char *text, unsigned *ret, struct err *e)
{
	char *end;
	unsigned long v = strtoul(text, &end, 10);

	if (!isdigit((unsigned char)*text) || *end || (v && v < MTU_MIN) || v > MTU_MAX)
		return err_set(e, -EINVAL,
			       "the option " OPTION_MTU
			       " takes a number of bytes from 68 to 65535, not \"%.40s\"",
			       text);
	*ret = (unsigned)v;
	return 0;
}

static int device_read(const char *text, char ret[NET_IFNAME_MAX], struct err *e)
{
	size_t n = strlen(text);

	if (n == 0 || n >= NET_IFNAME_MAX || text[0] == '.' || text[0] == '-')
		return err_set(e, -EINVAL,
			       "invalid interface name \"%.40s\": use 1 to 15 letters, digits, "
			       "\"_\", \"-\" or \".\"",
			       text);
	for (size_t i = 0; i < n; i++)
		if (!isalnum((unsigned char)text[i]) && !strchr("_-.", text[i]))
			return err_set(e, -EINVAL, "invalid interface name \"%.40s\"", text);
	memcpy(ret, text, n + 1);
	return 0;
}

/* Finds the index of `text` in the comma-separated list `words`. Empty text selects the first. */
static int word_read(const char *key, const char *text, const char *words, unsigned *ret,
		     struct err *e)
{
	const char *at = words;

	for (unsigned i = 0; *at; i++) {
		size_t n = strcspn(at, ",");

		if (!*text || (strlen(text) == n && memcmp(at, text, n) == 0)) {
			*ret = i;
			return 0;
		}
		at += n + strspn(at + n, ", ");
	}
	return err_set(e, -EINVAL, "the option %s takes one of %s, not \"%.40s\"", key, words,
		       text);
}

/*
 * Parses an address of `family`, or of either if that is 0. The unspecified address means "not
 * set".
 */
static int option_address_read(const char *key, const char *text, uint8_t family,
			       struct net_ip *ret, struct err *e)
{
	if (net_ip_parse(text, ret) < 0 || (family && ret->family != family))
		return err_set(e, -EINVAL, "the option %s takes an %s address, not \"%.60s\"", key,
			       !family             ? "IP"
			       : family == AF_INET ? "IPv4"
						   : "IPv6",
			       text);
	if (net_ip_equal(ret, &(struct net_ip){.family = family ? family : AF_INET}))
		ret->family = 0;
	return 0;
}

/* Parses a list of interfaces such as "eth1:wg0". */
static int trusted_read(const char *text, struct net_bridge_access *ret, struct err *e)
{
	auto_free char *copy = xstrdup(text);
	char *rest = *copy ? copy : NULL;
	const char *name;
	int rc = 0;

	while (rc == 0 && (name = strsep(&rest, ":"))) {
		for (unsigned i = 0; i < ret->trusted_count; i++)
			if (strcmp(ret->trusted[i], name) == 0)
				return err_set(e, -EINVAL,
					       "the trusted interface %s is listed twice", name);
		if (ret->trusted_count == LIMIT_BRIDGE_TRUSTED)
			return err_set(e, -EINVAL,
				       "a network can have at most %d trusted host interfaces",
				       LIMIT_BRIDGE_TRUSTED);
		rc = device_read(name, ret->trusted[ret->trusted_count++], e);
	}
	return rc;
}

static int bridge_option_read(const char *key, const char *value, struct network_settings *ret,
			      struct err *e)
{
	static const char modes[] = "nat, nat-unprotected, routed, isolated";
	struct net_bridge_access *a = &ret->access;
	bool is_default;

	if (strcmp(key, OPTION_BRIDGE_NAME) == 0)
		return *value ? device_read(value, ret->device, e) : 0;
	if (strcmp(key, OPTION_ICC) == 0)
		return network_option_bool(key, value, &ret->icc, e);
	if (strcmp(key, OPTION_MASQUERADE) == 0)
		return network_option_bool(key, value, &ret->masquerade, e);
	if (strcmp(key, OPTION_BRIDGE_DEFAULT) == 0)
		return network_option_bool(key, value, &is_default, e);
	if (strcmp(key, OPTION_BINDING) == 0)
		return option_address_read(key, value, 0, &ret->binding, e);
	if (strcmp(key, OPTION_MODE "4") == 0)
		return word_read(key, value, modes, &a->mode[0], e);
	if (strcmp(key, OPTION_MODE "6") == 0)
		return word_read(key, value, modes, &a->mode[1], e);
	if (strcmp(key, DOCKER "host_ipv4") == 0)
		return option_address_read(key, value, AF_INET, &a->source[0], e);
	if (strcmp(key, DOCKER "host_ipv6") == 0)
		return option_address_read(key, value, AF_INET6, &a->source[1], e);
	if (strcmp(key, DOCKER "bridge.inhibit_ipv4") == 0)
		return network_option_bool(key, value, &a->inhibit_ip4, e);
	if (strcmp(key, DOCKER "bridge.trusted_host_interfaces") == 0)
		return trusted_read(value, a, e);
	return OPTION_UNKNOWN;
}

static int lan_option_read(const char *key, const char *value, struct net_lan *ret, struct err *e)
{
	bool mac = ret->kind == NET_LAN_MACVLAN;

	if (strcmp(key, "parent") == 0)
		return *value ? device_read(value, ret->parent, e) : 0;
	if (mac && strcmp(key, "macvlan_mode") == 0)
		return word_read(key, value, "bridge, private, vepa, passthru", &ret->mode, e);
	if (!mac && strcmp(key, "ipvlan_flag") == 0)
		return word_read(key, value, "bridge, private, vepa", &ret->mode, e);
	if (!mac && strcmp(key, "ipvlan_mode") == 0)
		return word_read(key, value, "l2, l3, l3s", &ret->layer, e);
	return OPTION_UNKNOWN;
}

static int option_read(const char *key, const char *value, struct network_settings *ret,
		       struct err *e)
{
	bool on;

	if (strcmp(key, OPTION_MTU) == 0)
		return mtu_read(value, &ret->mtu, e);
	/* applied by network_spec_complete() */
	if (strcmp(key, OPTION_IPV4) == 0 || strcmp(key, OPTION_IPV6) == 0)
		return network_option_bool(key, value, &on, e);
	if (strcmp(key, DOCKER "container_iface_prefix") == 0)
		return strlen(value) > IFACE_PREFIX_MAX
			       ? err_set(e, -EINVAL, "the option %s takes at most %d characters",
					 key, IFACE_PREFIX_MAX)
			       : device_read(value, ret->iface_prefix, e);
	return ret->lan.kind ? lan_option_read(key, value, &ret->lan, e)
			     : bridge_option_read(key, value, ret, e);
}

static int options_agree(const struct network_spec *spec, const struct network_settings *s,
			 struct err *e)
{
	if (spec->enable_ipv6 && s->mtu && s->mtu < MTU_MIN6)
		return err_set(
			e, -EINVAL,
			"MTU %u is too small for IPv6, which needs %d: raise it or disable IPv6",
			s->mtu, MTU_MIN6);
	for (size_t at = 0; at < ARRAY_LEN(s->access.mode); at++)
		if (s->access.mode[at] == NET_GATEWAY_ISOLATED && !spec->internal)
			return err_set(e, -EINVAL,
				       "gateway mode 'isolated' can only be used for an internal "
				       "network: add --internal");
	return 0;
}

int network_settings_read(const struct network_spec *spec, const char *id,
			  struct network_settings *ret, struct err *e)
{
	const char *driver = str_or_empty(spec->driver);
	struct net_lan *lan = &ret->lan;
	int rc = 0;

	*ret = (struct network_settings){.icc = true, .masquerade = true};
	if (strcmp(driver, "macvlan") == 0)
		lan->kind = NET_LAN_MACVLAN;
	if (strcmp(driver, "ipvlan") == 0)
		lan->kind = NET_LAN_IPVLAN;
	net_bridge_name(id, ret->device);
	for (size_t i = 0; rc >= 0 && i < spec->options.n; i++) {
		rc = option_read(spec->options.v[i].key, spec->options.v[i].value, ret, e);
		if (rc == OPTION_UNKNOWN && !ret->unknown[0])
			(void)snprintf(ret->unknown, sizeof ret->unknown, "%s",
				       spec->options.v[i].key);
	}
	if (lan->kind) {
		lan->mtu = ret->mtu;
		lan->closed = !*lan->parent;
		if (lan->closed)
			(void)snprintf(lan->parent, sizeof lan->parent, "dm-%.12s", id);
		memcpy(ret->device, lan->parent, sizeof ret->device);
	}
	return rc < 0 ? rc : options_agree(spec, ret, e);
}
