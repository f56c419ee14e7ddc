/*
 * The options of a tmpfs mount.
 *
 * They come as text such as "size=64m,uid=1000" in HostConfig.Tmpfs and in Compose files, and as
 * lists such as ["uid", "1000"] in TmpfsOptions.Options. One table decides which are valid.
 */
#pragma once

#include "base/err.h"
#include "model/swarm/task_spec.h"

/* Parses options as text into `read_only` and a new `tmpfs` of the mount. Returns 0 or -EINVAL. */
int mount_tmpfs_parse(const char *text, struct mount *m, struct err *e);
/* Appends TmpfsOptions.Options to `ret`, each as NAME or NAME=VALUE. Returns 0 or -EINVAL. */
int mount_tmpfs_options(const struct mount_tmpfs *t, struct strs *ret, struct err *e);
/* Returns whether such an option weakens isolation or concerns the host, as `dev` and `mpol` do. */
bool tmpfs_option_is_privileged(const char *option);
/* Returns whether a tmpfs has an option other than exec and noexec, which older nodes refuse. */
bool mounts_have_tmpfs_options(const struct task_spec *spec);
