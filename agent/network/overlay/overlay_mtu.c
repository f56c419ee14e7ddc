/*
 * Checks an overlay's configured MTU against this node's uplink. See overlay_mtu.h.
 */
#include "agent/network/overlay/overlay_mtu.h"

#include "agent/network/overlay/overlay.h"

unsigned overlay_mtu_asked(const struct engine_network_live *net)
{
	const char *text = strmap_get(&net->pub.spec.options, OPTION_MTU);
	unsigned long v = text ? strtoul(text, NULL, 10) : 0;

	return v >= 68 && v <= 65535 ? (unsigned)v : 0;
}

int overlay_mtu_check(const struct engine_network_live *net, unsigned max, struct err *e)
{
	if (overlay_mtu_asked(net) <= max)
		return 0;
	return err_set(e, -EAGAIN,
		       "network %s has an MTU of %u, but this node's uplink allows at most %u: "
		       "create it without the option " OPTION_MTU ", or raise the uplink's MTU",
		       net->pub.name, overlay_mtu_asked(net), max);
}

void overlay_mtu_warnings(const struct networks *nets, struct strs *ret)
{
	for (struct engine_network_live *net = NULL; (net = overlay_next(nets, net));) {
		auto_free char *text = NULL;
		struct err e = ERR_INIT;

		if (!net->mtu_max || overlay_mtu_check(net, net->mtu_max, &e) == 0)
			continue;
		text = xasprintf("WARNING: %s", err_text(&e));
		strs_add(ret, text);
	}
}
