/*
 * Warns of ports that a service would expose on Shoal (model/wire/exposure.h).
 *
 * Docker's API does not reveal a host's firewall, so each of Shoal's nodes reports its own.
 */
#include "cli/migrate/migrate.h"
#include "model/wire/exposure.h"
#include "model/wire/frontend.h"
#include "model/wire/publish_on.h"
#include "model/wire/service_policy.h"

static void ports_warn(struct migration *m, const char *name, enum exposure_kind kind,
		       const struct strs *ports)
{
	struct exposure x = {0};

	exposure_add(&x, kind, name, ports);
	LIST_EACH (h, &m->shoal.hosts)
		if (x.text && h->daemon && doc_at(h->daemon->info, "BypassedFirewall"))
			report_warning(m,
				       "node %s: %s may be open to everyone, because Shoal's "
				       "published ports can bypass %s. " EXPOSURE_CAVEAT " %s",
				       h->name, x.text,
				       doc_text(h->daemon->info, "BypassedFirewall"),
				       exposure_remedies[kind]);
	free(x.text);
}

static void spec_check(struct migration *m, const struct service_spec *spec)
{
	struct strs on = {0}, ports[EXPOSURE_KINDS] = {0};
	const json_t *by_default = doc_at(m->shoal.swarm, "Spec.ServiceDefaults.PublishOn");

	publish_on_resolve(&spec->labels, json_string_value(by_default), &on);
	LIST_EACH (p, &spec->endpoint->ports) {
		enum exposure_kind kind =
			p->mode == PUBLISH_HOST ? EXPOSURE_HOST_MODE : EXPOSURE_MESH;
		const char *protocol = port_protocol_name(p->protocol);

		if (kind == EXPOSURE_HOST_MODE || !publish_on_covers(&on, p))
			*LIST_ADD(&ports[kind]) =
				p->published ? xasprintf("%u/%s", p->published, protocol)
					     : xasprintf("any/%s", protocol);
	}
	for (enum exposure_kind kind = 0; kind < EXPOSURE_KINDS; kind++) {
		ports_warn(m, spec->name, kind, &ports[kind]);
		strs_done(&ports[kind]);
	}
	strs_done(&on);
}

void check_exposure(struct migration *m, const struct move *v)
{
	json_auto_t *translated = spec_translate(m, v);
	struct service_spec spec = {0};
	struct err e = ERR_INIT;

	/* The plan reports a spec that cannot be read. */
	if (json_read_value(&service_spec_table, translated, &spec, &e) < 0)
		return;
	if (spec.endpoint && !service_spec_policy(&spec).from && !task_spec_on_host(&spec.task))
		spec_check(m, &spec);
	table_done(&service_spec_table, &spec);
}
