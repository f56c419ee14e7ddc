/*
 * Differences between specs in the API and specs in the store.
 *
 * The store keeps a spec as it was submitted, and a change of the task template replaces the tasks.
 * Docker's clients send zero values that mean "not set", and they expect some defaults in
 * responses, which they send back in an update. Neither may count as a setting or as a change.
 */
#pragma once

#include "model/swarm/cluster.h"
#include "model/swarm/service.h"

/* Holds the parts that a displayed spec does not share with the stored one. It needs no freeing. */
struct spec_shown {
	struct container_spec container;
	struct restart_policy restart;
	struct update_config update, rollback;
};

/* These add the defaults that Docker always shows to a shallow copy, which then points to
 * `storage`.
 */
void spec_show_task(struct task_spec *copy, struct spec_shown *storage);
void spec_show_service(struct service_spec *copy, struct spec_shown *storage);
/* Removes those defaults from the spec of an update, wherever the `stored` spec lacks them. */
void spec_unshow_service(struct service_spec *spec, const struct service_spec *stored);

/* These remove the sections that contain only zero values and that Shoal would otherwise reject. */
void spec_zeros_drop_service(struct service_spec *spec);
void spec_zeros_drop_cluster(struct cluster_spec *spec);
void spec_zeros_drop_driver(struct driver **driver);
