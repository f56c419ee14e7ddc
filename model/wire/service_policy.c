/*
 * Derives network policies from services. See service_policy.h.
 */
#include "model/wire/service_policy.h"

#include <string.h>

#include "base/mem.h"
#include "model/swarm/grant.h"
#include "model/value/features.h"
#include "model/value/labels.h"
#include "model/wire/frontend.h"

static char *label_borrow(const struct service_spec *spec, const char *name)
{
	return (char *)(uintptr_t)strmap_get(&spec->labels, name);
}

struct netpolicy service_spec_policy(const struct service_spec *spec)
{
	return (struct netpolicy){.from = label_borrow(spec, ALLOW_FROM_LABEL),
				  .to = label_borrow(spec, ALLOW_TO_LABEL),
				  .stack = label_borrow(spec, LABEL_STACK)};
}

struct netpolicy *service_policy(const struct service *s, uint64_t template_version,
				 struct netpolicy *ret)
{
	if (!s)
		return NULL;
	*ret = service_spec_policy(&s->spec);
	ret->routed = ret->from && service_is_routed(s);
	ret->route_port = ret->routed ? frontend_route_port(s, template_version) : 0;
	return netpolicy_restricts(ret) ? ret : NULL;
}

bool service_policy_changed(const struct service *old, const struct service *cur)
{
	struct netpolicy a, b;

	return !netpolicy_equal(service_policy(old, old ? old->template_version : 0, &a),
				service_policy(cur, cur ? cur->template_version : 0, &b));
}

uint32_t service_policy_level(const struct service_spec *spec)
{
	const struct netpolicy p = service_spec_policy(spec);

	if (strstr(str_or_empty(p.from), "./") || strstr(str_or_empty(p.to), "./"))
		return FEATURE_RELATIVE_PEERS;
	return netpolicy_restricts(&p) ? FEATURE_NETPOLICY : 0;
}
