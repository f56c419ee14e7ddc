/*
 * Cgroup paths.
 *
 * Every cgroup path that comes from config.json or from a user is normalised here.
 */
#pragma once

#include "base/err.h"

/*
 * Validates a cgroupsPath and returns it in the form "/a/b" in *ret, which the caller frees.
 * systemd's form "a-b.slice:prefix:name" becomes the path that systemd would use,
 * "/a.slice/a-b.slice/prefix-name.scope". Returns -EINVAL for ".." and for the root cgroup.
 */
int cgroup_path_clean(const char *path, char **ret, struct err *e);
