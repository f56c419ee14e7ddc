/*
 * Judges what a user asks of a container, beyond its JSON. Pure. Called by container_create.c and
 * container_spec.c.
 */
#pragma once

#include "model/host/container.h"
#include "model/value/log_driver.h"

/* -ENOSYS names a field that is not supported, -EINVAL says what makes no sense. */
int container_check(const struct container_create *c, struct err *e);

/*
 * Lays what POST /containers/{id}/update brings over `h`: fields that are 0 or empty stay. -EBUSY
 * (409) for what does not go with the present settings, else as container_check(). `h` may be
 * half changed after an error.
 */
int host_config_update(struct host_config *h, const struct host_config *changes, struct err *e);
/*
 * Takes out the limits that control groups v2 have no file for, with docker's warnings. A container
 * that was made for one version has to start on the other as well.
 */
void container_discard_for_v2(struct host_config *h, struct strs *warnings);

struct security {
	bool no_new_privileges;
	bool seccomp_unconfined;
	const char *seccomp_profile; /* the user's own, as JSON, lent; NULL: none */
};
int security_read(const struct host_config *h, struct security *ret, struct err *e);
