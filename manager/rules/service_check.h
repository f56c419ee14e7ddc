/*
 * What a service's specification may say, and whether what it names is there. Pure. Called when a
 * service is created or changed.
 */
#pragma once

#include "manager/store/store.h"
#include "model/swarm/service.h"

/*
 * Checks a service's spec as far as that needs no store: names, sizes, limits, and what is not
 * there yet (-ENOSYS by its name).
 */
int service_spec_check(const struct service_spec *spec, struct err *e);
/* The files that its secrets and configs become: targets, owners, bounds. Part of the above. */
int service_files_check(const struct container_spec *s, struct err *e);
/*
 * Looks for what its secrets and configs name in the store: -EINVAL naming those that are not
 * there, or when they are too large together.
 */
int secrets_check(const struct store *view, const struct container_spec *s, struct err *e);
