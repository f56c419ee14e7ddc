/*
 * Copying node labels, networks and configs. An object whose name Shoal has is left alone.
 */
#include <string.h>

#include "cli/migrate/migrate.h"

static json_t *network_request(const json_t *network)
{
	static const char *const fields[] = {
		"Name",       "Driver",     "Scope",      "Internal", "Attachable", "EnableIPv4",
		"EnableIPv6", "ConfigOnly", "ConfigFrom", "IPAM",     "Options",    "Labels",
	};
	json_t *spec = json_object();

	for (size_t i = 0; i < ARRAY_LEN(fields); i++)
		if (doc_at(network, fields[i]))
			doc_put(spec, fields[i], json_deep_copy(doc_at(network, fields[i])));
	/* Docker lists what it has allocated or inherited among the user's settings. */
	json_object_del(doc_at(spec, "Options"), "com.docker.network.driver.overlay.vxlanid_list");
	if (*doc_text(spec, "ConfigFrom.Network")) {
		json_object_del(spec, "IPAM");
		json_object_del(spec, "Options");
	}
	if (json_is_true(doc_at(spec, "ConfigOnly")))
		json_object_del(spec, "Driver");
	return spec;
}

void network_add(struct migration *m, const json_t *network)
{
	const char *id = doc_text(network, "Id"), *name = doc_text(network, "Name");

	if (strcmp(name, "host") != 0 && strcmp(name, "bridge") != 0 &&
	    !json_object_get(m->networks, id))
		json_object_set_new(m->networks, id, network_request(network));
}

bool object_is_needed(const struct migration *m, const char *kind, const json_t *object)
{
	auto_free char *path = xasprintf("TaskTemplate.ContainerSpec.%ss", kind);
	auto_free char *id = xasprintf("%sID", kind);

	MOVES_EACH (v, m)
		if (doc_find(doc_at(v->spec, path), id, doc_text(object, "ID")))
			return true;
	return survey_covers(m, doc_at(object, "Spec"));
}

static int node_labels_add(struct daemon *d, const void *arg, struct err *e)
{
	const struct host *from = arg;
	json_auto_t *node = NULL, *spec = NULL;

	if (daemon_get(d, &node, e, "/nodes/%", from->peer->id) < 0)
		return e->code;
	spec = json_deep_copy(doc_at(node, "Spec"));
	if (!doc_at(spec, "Labels"))
		doc_put(spec, "Labels", json_object());
	(void)json_object_update_missing(doc_at(spec, "Labels"), doc_at(from->node, "Spec.Labels"));
	if (json_equal(spec, doc_at(node, "Spec")))
		return 0;
	return daemon_update(d, "nodes", node, spec, e);
}

/* Copies the config-only network `name` from each host that has one to its peer. */
static int network_configs_copy(struct migration *m, const char *name, struct err *e)
{
	LIST_EACH (h, &m->docker.hosts) {
		json_auto_t *network = NULL, *spec = NULL;
		int rc =
			h->peer ? daemon_get(h->daemon, &network, e, "/networks/%", name) : -ENOENT;

		spec = rc == 0 ? network_request(network) : NULL;
		if (spec)
			rc = daemon_post(h->peer->daemon, spec, NULL, e, "/networks/create");
		if (rc < 0 && rc != -ENOENT && rc != -EEXIST)
			return err_wrap(e, "cannot copy network %s on node %s", name, h->name);
	}
	return 0;
}

static int network_copy(struct migration *m, const json_t *spec, struct err *e)
{
	const char *name = doc_text(spec, "Name"), *from = doc_text(spec, "ConfigFrom.Network");

	if (doc_find(m->shoal.networks, "Name", name))
		return 0;
	report_step(m, "Creating network %s", name);
	if (*from && network_configs_copy(m, from, e) < 0)
		return e->code;
	if (daemon_post(m->shoal.manager, spec, NULL, e, "/networks/create") < 0)
		return err_wrap(e, "cannot create network %s", name);
	return 0;
}

static int config_copy(struct migration *m, const json_t *listed, struct err *e)
{
	const char *name = doc_text(listed, "Spec.Name");
	json_auto_t *config = NULL;

	if (!object_is_needed(m, "Config", listed) || doc_find(m->shoal.configs, "Spec.Name", name))
		return 0;
	report_step(m, "Creating config %s", name);
	if (daemon_get(m->docker.manager, &config, e, "/configs/%", doc_text(listed, "ID")) < 0 ||
	    daemon_post(m->shoal.manager, doc_at(config, "Spec"), NULL, e, "/configs/create") < 0)
		return err_wrap(e, "cannot copy config %s", name);
	return 0;
}

int objects_copy(struct migration *m, struct err *e)
{
	const char *id;
	json_t *spec;

	LIST_EACH (h, &m->docker.hosts)
		if (h->peer && json_object_size(doc_at(h->node, "Spec.Labels")) &&
		    daemon_wait(m->shoal.manager, node_labels_add, h, e) < 0)
			return err_wrap(e, "cannot copy the labels of node %s", h->name);
	/* Networks that keep their subnets go first, so that Shoal chooses none of those. */
	for (int keeps = 1; keeps >= 0; keeps--)
		json_object_foreach (m->networks, id, spec)
			if (!!doc_at(spec, "IPAM") == keeps && network_copy(m, spec, e) < 0)
				return e->code;
	DOC_EACH (config, m->docker.configs)
		if (config_copy(m, config, e) < 0)
			return e->code;
	return 0;
}
