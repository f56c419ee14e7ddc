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
 * Replaces the default profile if the kernel has one of that name, which may be an earlier
 * release's. Running containers get the new rules too. It blocks, and needs apparmor_parser.
 */
int apparmor_default_update(struct err *e);
/*
 * Loads the default profile if that is `name` and the kernel does not have it. Any other profile
 * must have been loaded. It blocks.
 */
int apparmor_ensure(const char *name, struct err *e);
/* Appends the text of the default profile. `daemon` is the profile that the daemon runs under. */
void apparmor_default_write(const char *daemon, struct buf *ret);
