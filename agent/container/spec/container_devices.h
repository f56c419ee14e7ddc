/*
 * Host devices and privileged mode in a container's spec.
 *
 * These functions read the host's /dev, so call them on the thread pool.
 */
#pragma once

#include "model/host/container.h"
#include "runtime/container/spec/spec.h"

/*
 * Adds HostConfig.Devices and DeviceCgroupRules. A directory stands for all devices below it.
 * Returns -EINVAL if a path does not exist or is not a device.
 */
int container_devices(const struct host_config *h, struct spec *s, struct err *e);
/*
 * Grants full access to all host devices, unmasks all paths, and makes /sys and the cgroups
 * writable. The caller handles capabilities and seccomp.
 */
int container_privileged(struct spec *s, struct err *e);
/* Makes a default mount writable. A bind mount is the user's own, and stays as requested. */
void container_mount_set_writable(struct spec *s, const char *destination);
/* Adds a warning for each directory in HostConfig.Devices that has no devices. It blocks. */
void container_devices_warn(const struct host_config *h, struct strs *warnings);
/* Adds a rule such as "c 1:3 rwm". If `s` is NULL, only validates it. */
int container_device_rule(const char *text, struct spec *s, struct err *e);
