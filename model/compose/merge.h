/*
 * The merge rules of the Compose Specification.
 *
 * They apply both between files and between a service and the service that it extends.
 */
#pragma once

#include "model/compose/node.h"

/*
 * Normalises a service for merging: lists of "key=value" become maps, and single values become
 * lists. Returns 0, or -EINVAL with the source position.
 */
int compose_shape(struct compose_node *service, struct err *e);
/*
 * Merges the map `over` into the map `base`. Maps are merged, lists are appended, and other values
 * are replaced. Volumes, secrets and configs replace an entry with the same target, and ports one
 * with the same mapping. Returns 0, -EINVAL, or -E2BIG if `*budget` is exhausted.
 */
int compose_merge(struct compose_node *base, const struct compose_node *over, size_t *budget,
		  struct err *e);
