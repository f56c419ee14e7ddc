/*
 * Dependencies between services (model/service/depends.h).
 *
 * A service is held until its dependencies are met. This happens once per task template: at
 * creation, and for each update that changes the template. Once the template's gate is open, its
 * tasks are placed, restarted and scaled regardless of the dependencies. A rollback never waits.
 * The functions read only the store, so every leader gets the same result.
 */
#pragma once

#include "manager/store/store.h"

/* Returns true if the service's current template is waiting for dependencies. */
bool service_is_held(const struct service *svc);
/* Returns true if the tasks of this template version must wait. */
bool service_holds(const struct service *svc, uint64_t template_version);

/*
 * Appends the service's unmet dependencies to `why`, for example "for db to be healthy, for migrate
 * to complete". Appends nothing if all are met.
 */
void service_depends_evaluate(const struct store *s, const struct service *svc, struct buf *why);
/* Validates the dependency label. Returns -EINVAL if it is malformed or would create a cycle. */
int service_depends_check(const struct store *view, const struct service_spec *spec, struct err *e);
