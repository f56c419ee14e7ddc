/*
 * Warns that a node's firewall applies to published ports, which pass it under Docker.
 */
#include "base/limits/network/firewall.h"
#include "cli/migrate/migrate.h"
#include "model/swarm/service.h"

/* Returns the service's published ports as a list, or NULL. The caller frees it. */
static char *ports_describe(const struct service_spec *spec)
{
	auto_buf text = BUF_INIT(SIZE_MAX);
	size_t n = 0;

	for (size_t i = 0; spec->endpoint && i < spec->endpoint->ports.n; i++) {
		const struct port_config *p = &spec->endpoint->ports.v[i];

		if (p->published && n++ < LIMIT_CLOSED_PORTS)
			(void)buf_addf(&text, "%s%u/%s", text.len ? ", " : "", p->published,
				       port_protocol_name(p->protocol));
	}
	if (n > LIMIT_CLOSED_PORTS)
		(void)buf_addf(&text, " and %zu more", n - LIMIT_CLOSED_PORTS);
	return n ? xstrdup(buf_text(&text)) : NULL;
}

void check_firewall(struct migration *m, const struct move *v)
{
	json_auto_t *translated = spec_translate(m, v);
	struct service_spec spec = {0};
	auto_free char *ports = NULL;
	struct err e = ERR_INIT;

	/* The plan reports a spec that cannot be read. */
	if (json_read_value(&service_spec_table, translated, &spec, &e) < 0)
		return;
	ports = ports_describe(&spec);
	LIST_EACH (h, &m->shoal.hosts)
		if (ports && h->daemon && doc_at(h->daemon->info, "HostFirewall"))
			report_warning(m,
				       "node %s: unlike under Docker, its firewall decides who "
				       "reaches service %s (%s); allow the clients there first",
				       h->name, spec.name, ports);
	table_done(&service_spec_table, &spec);
}
