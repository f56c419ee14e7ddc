/*
 * AppArmor profiles.
 *
 * On a host with AppArmor, a container runs under the profile docker-default unless it is
 * privileged or names another one. The name is Docker's, because users' files mention it.
 */
#pragma once

#include "model/host/container.h"

#define APPARMOR_DEFAULT "docker-default"
#define APPARMOR_UNCONFINED "unconfined"

/* Returns the container's profile, or NULL on a host without AppArmor. `h` owns it. */
const char *apparmor_profile_of(const struct host_config *h);
/*
 * Loads the default profile if that is `name` and the kernel does not have it. A profile of that
 * name from dockerd or the administrator is never replaced. Any other profile must have been
 * loaded. It blocks.
 */
int apparmor_ensure(const char *name, struct err *e);
/* Appends the text of the default profile. `daemon` is the profile that the daemon runs under. */
void apparmor_default_write(const char *daemon, struct buf *ret);
