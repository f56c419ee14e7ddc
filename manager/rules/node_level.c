/*
 * Finds and checks feature levels. See node_level.h.
 */
#include "manager/rules/node_level.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "base/mem.h"
#include "model/service/mount.h"
#include "model/service/task_features.h"
#include "model/service/tmpfs.h"
#include "model/value/backup_labels.h"
#include "model/value/features.h"
#include "model/wire/frontend.h"
#include "model/wire/publish_on.h"
#include "model/wire/service_policy.h"

#define OLD_NODES_NAMED 5
#define FEATURE_DAYS FEATURE_DATA_DEFAULTS /* both came with one release */
#define NEW_ROUTES "a route with a name or with TLS to its tasks"
#define LINK_LOCAL_CLOSED "the label " LINK_LOCAL_LABEL "=false"

/* The label's row has no level, because older nodes do what `true` asks for. */
static bool link_local_is_closed(const struct service_spec *spec)
{
	return label_is(&spec->labels, LINK_LOCAL_LABEL, "false");
}

void feature_use_add(struct feature_use *u, bool used, uint32_t level, const char *what)
{
	if (used && level > u->level) {
		u->level = level;
		u->what = what;
	}
}

/* Older versions would take the label's default instead. */
static bool label_has_days(const struct label *l, const char *value)
{
	return (l->type == LABEL_DURATION || strcmp(l->name, SCHEDULE_MISSED_LABEL) == 0) &&
	       strpbrk(value, "0123456789") && strchr(value, 'd');
}

void feature_use_add_labels(struct feature_use *u, const struct strmap *labels,
			    enum label_scope scope)
{
	LIST_EACH (entry, labels) {
		const struct label *l = label_find(entry->key);

		if (!l || l->scope != scope || !label_is_active(l, labels))
			continue;
		if (l->manager_level > u->level || (u->of_nodes && l->node_level > u->level))
			(void)snprintf(u->label, sizeof u->label, "the label %s", l->name);
		feature_use_add(u, true, l->manager_level, u->label);
		feature_use_add(u, u->of_nodes, l->node_level, u->label);
		feature_use_add(u, label_has_days(l, entry->value), FEATURE_DAYS,
				"a duration in days in a label");
	}
}

void feature_use_add_service(struct feature_use *u, const struct service_spec *spec)
{
	const char *option = task_spec_newer_option(&spec->task);
	uint32_t level = task_spec_template_level(&spec->task);
	uint32_t addresses = publish_on_level(&spec->labels);

	feature_use_add(u, option, FEATURE_TASK_OPTIONS, option);
	feature_use_add(u, option && mounts_have_shipped(&spec->task), FEATURE_SHIPPED_FILES,
			"a mount of shipped files");
	feature_use_add(u, mounts_have_tmpfs_options(&spec->task), FEATURE_DATA_DEFAULTS,
			"a tmpfs option other than size, mode and exec");
	feature_use_add(u, true, level,
			level == FEATURE_TASK_OPTIONS ? "{{if}} in a template"
						      : "this form of template");
	feature_use_add_labels(u, &spec->labels, LABEL_SCOPE_SERVICE);
	if (spec->task.container)
		feature_use_add_labels(u, &spec->task.container->labels, LABEL_SCOPE_CONTAINER);
	feature_use_add(u, labels_need_data_defaults(&spec->labels), FEATURE_DATA_DEFAULTS,
			"a label of backups or standby copies without " STICKY_LABEL
			"=true and a schedule or an interval");
	feature_use_add(u, route_targets_are_new(&spec->labels), FEATURE_NAMED_ROUTES, NEW_ROUTES);
	feature_use_add(u, u->of_nodes && link_local_is_closed(spec), FEATURE_SAFE_ACCESS,
			LINK_LOCAL_CLOSED);
	feature_use_add(u, true, addresses,
			addresses == FEATURE_PUBLISH_ON ? PUBLISH_MIXED_FEATURE
							: "a port in the label " PUBLISH_ON_LABEL);
}

int nodes_level_check(const struct store *view, uint32_t level, const char *what, struct err *e)
{
	auto_buf names = BUF_INIT(ERR_MSG_MAX);
	const struct node *n;
	struct store_walk w;
	size_t count = 0;

	for (store_walk_kind(&w, view, KIND_NODE); (n = store_walk_next(&w));)
		if (n->description.feature_level < level && ++count <= OLD_NODES_NAMED)
			(void)buf_addf(&names, "%s%.32s (%s)", count > 1 ? ", " : "",
				       str_or_empty(n->description.hostname), n->o.id);
	if (count == 0)
		return 0;
	return err_set(e, -EINVAL,
		       "%s requires a newer version of Shoal on %zu node%s; upgrade or "
		       "remove: %s%s",
		       what, count, count > 1 ? "s" : "", buf_text(&names),
		       count > OLD_NODES_NAMED ? ", ..." : "");
}

int node_policy_level_check(const struct store *view, uint32_t level, struct err *e)
{
	const struct cluster *cluster = level < FEATURE_ENCRYPT_ALL ? store_cluster(view) : NULL;
	const struct service *s;
	struct store_walk w;

	if (cluster && cluster->encrypted)
		return err_set(e, -EINVAL,
			       "the swarm encrypts all traffic between nodes, which this node's "
			       "version of Shoal cannot do: upgrade the node");
	if (!cluster || cluster->feature_level <= level || level >= FEATURE_RELATIVE_PEERS)
		return 0;
	for (store_walk_kind(&w, view, KIND_SERVICE); (s = store_walk_next(&w));)
		if (service_policy_level(&s->spec) > level)
			return err_set(e, -EINVAL,
				       "this node's version of Shoal cannot enforce the label %s, "
				       "which the swarm uses: upgrade the node",
				       service_spec_policy(&s->spec).from ? ALLOW_FROM_LABEL
									  : ALLOW_TO_LABEL);
	return 0;
}

int nodes_labels_check(const struct store *view, const char *service,
		       const struct service_spec *spec, struct err *e)
{
	const struct service *old = service ? store_service(view, service) : NULL;

	if (route_targets_are_new(&spec->labels) &&
	    !(old && route_targets_are_new(&old->spec.labels)) &&
	    nodes_level_check(view, FEATURE_NAMED_ROUTES, NEW_ROUTES, e) < 0)
		return -EINVAL;
	if (publish_on_level(&spec->labels) == FEATURE_PUBLISH_ON &&
	    !(old && publish_on_level(&old->spec.labels) == FEATURE_PUBLISH_ON) &&
	    nodes_level_check(view, FEATURE_PUBLISH_ON, PUBLISH_MIXED_FEATURE, e) < 0)
		return -EINVAL;
	if (link_local_is_closed(spec) && !(old && link_local_is_closed(&old->spec)) &&
	    nodes_level_check(view, FEATURE_SAFE_ACCESS, LINK_LOCAL_CLOSED, e) < 0)
		return -EINVAL;
	LIST_EACH (entry, &spec->labels) {
		const struct label *l = label_find(entry->key);
		auto_free char *what = NULL;

		if (!l || !l->node_level || l->scope != LABEL_SCOPE_SERVICE ||
		    !label_is_active(l, &spec->labels) ||
		    (old && label_is_active(l, &old->spec.labels)))
			continue;
		what = xasprintf("the label %s", l->name);
		if (nodes_level_check(view, l->node_level, what, e) < 0)
			return -EINVAL;
	}
	return 0;
}
