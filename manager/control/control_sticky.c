/*
 * Checks that protect the data in a service's local volumes.
 *
 * Sticky placement (model/value/sticky.h) requires that all managers support it. A service that
 * uses a local volume without it gets a warning, because a task that moves leaves its data behind.
 */
#include "base/mem.h"
#include "manager/control/control.h"
#include "model/swarm/mount.h"

int control_service_sticky(struct control *c, const struct service_spec *spec, struct err *e)
{
	const char *volume = mounts_local_volume(&spec->task);
	const struct placement *placement = spec->task.placement;
	auto_free char *warning = NULL;

	if (sticky_mode_of(&spec->labels) != STICKY_OFF)
		return control_feature_need(c, FEATURE_RECONCILE, "the label " STICKY_LABEL, e);
	if (!volume || !spec->mode.replicated || strmap_get(&spec->labels, STICKY_LABEL) ||
	    (placement && placement->constraints.n))
		return 0;
	warning = xasprintf("service %s uses the local volume %.200s: a task that moves to another "
			    "node starts with an empty one. Add the label " STICKY_LABEL
			    "=true or a placement constraint; set the label to false if this is "
			    "intended",
			    spec->name, volume);
	strs_add(&c->answer->warnings, warning);
	return 0;
}
