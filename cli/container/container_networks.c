/*
 * A container's network flags. See container_flags.h.
 *
 * --network may be repeated. Flags such as --ip and --network-alias apply to the first network.
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "cli/container/container_flags.h"
#include "cli/spec/spec_parse.h"

static struct endpoint_ipam *ipam_of(struct endpoint_settings *s)
{
	s->ipam = s->ipam ? s->ipam : xcalloc(1, sizeof *s->ipam);
	return s->ipam;
}

/* Applies one field of the long syntax, "name=NET,ip=...". */
static int option_take(const char *key, const char *value, void *data, struct err *e)
{
	struct endpoint_settings *s = data;
	char *end = NULL;

	if (!value)
		return err_set(e, -EINVAL, "invalid field '%s' must be a key=value pair", key);
	if (strcmp(key, "name") == 0)
		str_set(&s->network, value);
	else if (strcmp(key, "alias") == 0)
		strs_add(&s->aliases, value);
	else if (strcmp(key, "ip") == 0)
		str_set(&ipam_of(s)->ip4, value);
	else if (strcmp(key, "ip6") == 0)
		str_set(&ipam_of(s)->ip6, value);
	else if (strcmp(key, "link-local-ip") == 0)
		strs_add(&ipam_of(s)->link_local, value);
	else if (strcmp(key, "mac-address") == 0)
		str_set(&s->mac_address, value);
	else if (strcmp(key, "driver-opt") == 0)
		label_put(&s->driver_opts, value);
	else if (strcmp(key, "gw-priority") != 0)
		return err_set(e, -EINVAL,
			       "invalid field %s: valid fields are name, alias, ip, ip6, "
			       "mac-address, link-local-ip, driver-opt and gw-priority",
			       key);
	else
		s->gw_priority = strtol(value, &end, 10);
	return end && (*end || end == value)
		       ? err_set(e, -EINVAL, "invalid field gw-priority: it must be a number")
		       : 0;
}

static int network_read(const char *text, struct endpoint_settings *ret, struct err *e)
{
	if (!strchr(text, '=')) {
		str_set(&ret->network, text);
		return 0;
	}
	if (each_option(text, option_take, ret, e) < 0)
		return err_wrap(e, "invalid network \"%s\"", text);
	return ret->network ? 0
			    : err_set(e, -EINVAL, "invalid network \"%s\": name is required", text);
}

/* Applies the flags that name no network to the first one. */
static void first_fill(const struct flags *f, struct endpoint_settings *s)
{
	STRS_EACH (alias, flag_list(f, "network-alias"))
		strs_add(&s->aliases, alias);
	if (flag_is_set(f, "ip"))
		str_set(&ipam_of(s)->ip4, flag_text(f, "ip"));
	if (flag_is_set(f, "ip6"))
		str_set(&ipam_of(s)->ip6, flag_text(f, "ip6"));
	STRS_EACH (address, flag_list(f, "link-local-ip"))
		strs_add(&ipam_of(s)->link_local, address);
	if (flag_is_set(f, "mac-address"))
		str_set(&s->mac_address, flag_text(f, "mac-address"));
}

/* Returns true if more than a name was given. A bare name ("host") only sets the network mode. */
static bool has_settings(const struct endpoint_settings *s)
{
	static const struct endpoint_settings none;

	return !table_equal(&endpoint_settings_table, s, &none);
}

static int network_add(const struct flags *f, const char *text, bool first,
		       struct container_create *ret, struct err *e)
{
	struct endpoint_settings s = {0};
	auto_free char *name = NULL;
	int rc = network_read(text, &s, e);

	if (rc == 0 && first)
		first_fill(f, &s);
	name = TAKE_PTR(s.network); /* in the request, this field would be a network ID */
	if (rc == 0 && first)
		ret->host.network_mode = xstrdup(name);
	else if (rc == 0 && (strcmp(name, ret->host.network_mode) == 0 ||
			     MAP_GET(&ret->networking.endpoints, name)))
		rc = err_set(e, -EINVAL, "network %s is specified more than once", name);
	if (rc == 0 && (!first || has_settings(&s))) {
		*MAP_PUT(&ret->networking.endpoints, name) = s;
		return 0;
	}
	table_done(&endpoint_settings_table, &s);
	return rc;
}

int container_networks_fill(const struct flags *f, struct container_create *ret, struct err *e)
{
	const struct strs *requested = flag_list(f, "network");

	STRS_EACH (link, flag_list(f, "link"))
		strs_add(&ret->host.links, link);
	if (!requested->n)
		return network_add(f, "default", true, ret, e);
	for (size_t i = 0; i < requested->n; i++)
		if (network_add(f, requested->v[i], i == 0, ret, e) < 0)
			return e->code;
	return 0;
}
