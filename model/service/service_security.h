/*
 * The container options --security-opt and --shm-size, for services.
 *
 * The Engine API has other members for these in a service: Privileges, and a tmpfs mount. Compose
 * files and the flags of `shoal service` are translated with the same functions.
 */
#pragma once

#include "base/buf.h"
#include "model/swarm/task_spec.h"

#define SERVICE_SHM_PATH "/dev/shm"

/* Reads the seccomp profile that an option names. */
struct profile_reader {
	int (*read)(void *arg, const char *path, struct buf *ret, struct err *e);
	void *arg;
};

/* Applies one option, "KEY[=VALUE]" or "KEY:VALUE". Returns 0, -EINVAL or the reader's error. */
int service_security_add(struct container_spec *c, const char *option,
			 const struct profile_reader *reader, struct err *e);
/* Returns the file that a seccomp option names, or NULL. It points into `option`. */
const char *service_security_profile(const char *option);
/* Restores the default of the option's key, and ignores its value. Returns 0 or -EINVAL. */
int service_security_remove(struct container_spec *c, const char *option, struct err *e);

/*
 * Sets the size of the tmpfs at /dev/shm, which it adds if necessary; 0 removes it. Returns 0, or
 * -EINVAL if something else is mounted there.
 */
int service_shm_set(struct container_spec *c, int64_t bytes, struct err *e);
