/*
 * Checks of the services.
 *
 * Shoal's plan route decides whether a spec is valid and whether its tasks fit on the nodes, so
 * this file does not know which features Shoal has.
 */
#include <string.h>
#include <strings.h>

#include "cli/image/image_name.h"
#include "cli/migrate/migrate.h"
#include "model/value/labels.h"

#define NODE_LABELS "node.labels."

/*
 * Adapts a spec to a plan, which sees neither the node labels that have yet to be copied nor the
 * bindings of slots. Both become constraints that exclude nodes.
 */
static void plan_constrain(const struct migration *m, const struct move *v, json_t *spec)
{
	json_auto_t *constraints = json_incref(doc_at(spec, SPEC_CONSTRAINTS));

	doc_put(spec, SPEC_CONSTRAINTS, json_array());
	DOC_EACH (constraint, constraints) {
		auto_free char *key = NULL, *value = NULL;
		bool equal;

		if (!constraint_split(json_string_value(constraint), &key, &equal, &value) ||
		    strncasecmp(key, NODE_LABELS, strlen(NODE_LABELS)) != 0) {
			json_array_append(doc_at(spec, SPEC_CONSTRAINTS), constraint);
			continue;
		}
		LIST_EACH (h, &m->shoal.hosts) {
			const char *label =
				doc_label(doc_at(h->node, "Spec"), key + strlen(NODE_LABELS));

			if (!label && h->peer)
				label = doc_label(doc_at(h->peer->node, "Spec"),
						  key + strlen(NODE_LABELS));
			if ((strcasecmp(str_or_empty(label), value) == 0) != equal)
				spec_constrain(spec, "node.id!=", h->id);
		}
	}
	LIST_EACH (h, &m->shoal.hosts)
		if (move_needs_binding(m, v) && (!h->peer || !move_is_on(v, h->peer)))
			spec_constrain(spec, "node.id!=", h->id);
}

static json_t *plan_new(void)
{
	return json_pack("{s:[],s:[],s:[],s:[]}", "Services", "Networks", "Secrets", "Configs");
}

static void plan_add(const struct migration *m, const struct move *v, json_t *plan)
{
	json_t *spec = spec_translate(m, v);

	plan_constrain(m, v, spec);
	json_array_append_new(doc_at(plan, "Services"), spec);
	DOC_EACH (attachment, spec_networks(v->spec)) {
		json_t *network = json_object_get(m->networks, doc_text(attachment, "Target"));
		json_t *list = doc_at(plan, "Networks");

		if (network)
			json_array_insert(list, doc_at(network, "IPAM") ? 0 : json_array_size(list),
					  network);
	}
	DOC_EACH (reference, doc_at(spec, "TaskTemplate.ContainerSpec.Secrets"))
		json_array_append(doc_at(plan, "Secrets"), doc_at(reference, "SecretName"));
	DOC_EACH (reference, doc_at(spec, "TaskTemplate.ContainerSpec.Configs"))
		json_array_append(doc_at(plan, "Configs"), doc_at(reference, "ConfigName"));
}

/* Returns false if the planned service would run fewer tasks than it does on Docker. */
static bool planned_service_check(struct migration *m, const struct move *v, const json_t *planned)
{
	json_int_t before = doc_int(v->record, "Running"), placed = 0;
	const char *why = "no node satisfies its constraints";

	DOC_EACH (task, doc_at(planned, "Tasks"))
		if (*doc_text(task, "Err"))
			why = doc_text(task, "Err");
	placed = doc_int(planned, "Create") - doc_int(planned, "Waiting");
	if (placed >= before || spec_is_job(v->spec))
		return true;
	if (placed && doc_at(v->spec, "Mode.Global")) {
		report_differs(m, "service %s would run on %lld nodes instead of %lld", v->name,
			       placed, before);
		return true;
	}
	report_refused(m, "service %s: only %lld of its %lld tasks would start: %s", v->name,
		       placed, before, why);
	return false;
}

/*
 * Reports the further errors of a refused plan of one service, whose first error is in `e`. If the
 * error changes without some part of the spec, that part has caused it and stays out of the plan.
 */
static int plan_explain(struct migration *m, const json_t *plan, const struct move *v,
			struct err *e)
{
	static const char *const parts[] = {
		"EndpointSpec",
		"UpdateConfig",
		"RollbackConfig",
		"Labels",
		"TaskTemplate.LogDriver",
		"TaskTemplate.Networks",
		"TaskTemplate.Placement",
		"TaskTemplate.Resources",
		SPEC_MOUNTS,
		"TaskTemplate.ContainerSpec.Env",
		"TaskTemplate.ContainerSpec.Privileges",
		"TaskTemplate.ContainerSpec.Sysctls",
		"TaskTemplate.ContainerSpec.Ulimits",
	};
	json_auto_t *rest = json_deep_copy(plan);
	json_t *spec = json_array_get(doc_at(rest, "Services"), 0);

	for (size_t i = 0; i < ARRAY_LEN(parts);) {
		const char *path = parts[i++];
		json_auto_t *part = json_incref(doc_at(spec, path));
		const struct err last = *e;
		int rc;

		if (!part)
			continue;
		doc_put(spec, path, NULL);
		rc = daemon_post(m->shoal.manager, rest, NULL, e, "/plan");
		if (!check_is_refusal(rc))
			return rc;
		if (strcmp(e->msg, last.msg) == 0) {
			doc_put(spec, path, json_incref(part));
			continue;
		}
		report_refused(m, "service %s: %s", v->name, e->msg);
		i = 0;
	}
	return 0;
}

/* Plans `only`, or all of `plan`. Returns 1 if Shoal accepts it, 0 if not, or -errno. */
static int plan_check(struct migration *m, const json_t *plan, const struct move *only,
		      struct err *e)
{
	json_auto_t *report = NULL;
	int rc = daemon_post(m->shoal.manager, plan, &report, e, "/plan");
	bool fits = true;

	if (check_is_refusal(rc)) {
		report_refused(m, "%s%s: %s", only ? "service " : "the services together",
			       only ? only->name : "", e->msg);
		return only ? plan_explain(m, plan, only, e) : 0;
	}
	MOVES_EACH (v, m) {
		const json_t *planned = doc_find(doc_at(report, "Services"), "Name", v->name);

		if (planned && doc_is(planned, "Action", "create"))
			fits &= planned_service_check(m, v, planned);
	}
	return rc < 0 ? rc : fits;
}

static void state_check(struct migration *m, const struct move *v)
{
	const char *update = v->stopped ? "" : doc_text(v->service, "UpdateStatus.State");

	if (v->phase == MOVE_RETURNING ||
	    (v->phase == MOVE_COPIED && !v->stopped && !move_is_finished(v)))
		report_refused(
			m, "service %s is on its way back to Docker; finish that with --rollback",
			v->name);
	if (v->phase > MOVE_COPYING)
		return;
	if (doc_find(m->shoal.services, "Spec.Name", v->name))
		report_refused(m, "service %s: Shoal has a service of this name; remove it",
			       v->name);
	if (strcmp(update, "updating") == 0 || strcmp(update, "rollback_started") == 0)
		report_refused(m, "service %s is being updated; wait until that has ended",
			       v->name);
	if (strstr(update, "paused"))
		report_differs(m,
			       "service %s has a paused update; on Shoal, all its tasks get the "
			       "new specification",
			       v->name);
	if (move_is_finished(v))
		report_differs(m, "service %s has finished, so it is created without tasks",
			       v->name);
	else if (spec_is_job(v->spec))
		report_refused(
			m, "service %s is a job that is still running; wait until it has finished",
			v->name);
}

static void ports_check(struct migration *m, const struct move *v)
{
	json_auto_t *spec = spec_translate(m, v);

	DOC_EACH (port, doc_at(spec, "EndpointSpec.Ports"))
		LIST_EACH (h, &m->shoal.hosts)
			DOC_EACH (container, h->containers)
				DOC_EACH (used, doc_at(container, "Ports"))
					if (doc_int(port, "PublishedPort") &&
					    container_is_standalone(container) &&
					    doc_int(used, "PublicPort") ==
						    doc_int(port, "PublishedPort") &&
					    doc_is(used, "Type", doc_text(port, "Protocol")))
						report_refused(m,
							       "service %s: container %s uses port "
							       "%lld on Shoal's node %s; stop it",
							       v->name, container_name(container),
							       doc_int(used, "PublicPort"),
							       h->name);
}

static void login_check(struct migration *m, const char *reference)
{
	struct image_name name;

	if (flag_true(m->flags, "with-registry-auth"))
		return;
	image_name_read(reference, &name);
	report_differs(
		m,
		"registry %s: Docker does not reveal the credentials of its services; if new "
		"nodes will need them, log in and pass --with-registry-auth",
		name.server);
	image_name_done(&name);
}

static int image_check(struct migration *m, const struct move *v, struct err *e)
{
	const char *reference = doc_text(v->spec, SPEC_IMAGE);
	json_auto_t *image = NULL;
	struct host *from = NULL;

	LIST_EACH (to, &m->shoal.hosts) {
		if (!to->daemon)
			continue;
		if (image_locate(m, v, to, &from, &image, e) < 0)
			return e->code;
		if (!from)
			report_differs(m,
				       "service %s: no Docker node has the image %s for %s, so "
				       "Shoal will pull it",
				       v->name, reference,
				       doc_text(to->daemon->info, "Architecture"));
	}
	if (!from || json_array_size(doc_at(image, "RepoDigests")))
		login_check(m, reference);
	return 0;
}

int check_services(struct migration *m, struct err *e)
{
	json_auto_t *all = plan_new();

	MOVES_EACH (v, m) {
		json_auto_t *one = plan_new();
		int rc;

		state_check(m, v);
		if (v->phase > MOVE_COPYING || doc_find(m->shoal.services, "Spec.Name", v->name))
			continue;
		ports_check(m, v);
		check_firewall(m, v);
		if (!doc_label(v->spec, LINK_LOCAL_LABEL))
			report_differs(m,
				       "service %s gets the label " LINK_LOCAL_LABEL
				       "=true; add it to the stack file if it uses a cloud's "
				       "metadata service",
				       v->name);
		if (image_check(m, v, e) < 0)
			return e->code;
		/* A plan stops at its first error, so each service gets one of its own. */
		plan_add(m, v, one);
		rc = plan_check(m, one, v, e);
		if (rc < 0)
			return rc;
		if (rc > 0)
			plan_add(m, v, all);
	}
	return json_array_size(doc_at(all, "Services")) > 1 && plan_check(m, all, NULL, e) < 0
		       ? e->code
		       : 0;
}
