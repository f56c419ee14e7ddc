/*
 * Puts devices of the host into a container's configuration, and what makes a container privileged.
 * It looks at the host's /dev, so it runs on the pool. Called by container_spec.c.
 */
#pragma once

#include "model/host/container.h"
#include "runtime/container/spec/spec.h"

/*
 * Adds HostConfig.Devices (a folder stands for all devices below it) and .DeviceCgroupRules.
 * -EINVAL if one does not exist or is no device.
 */
int container_devices(const struct host_config *h, struct spec *s, struct err *e);
/*
 * Gives it all devices of the host with any access, masks nothing, and lets it write to /sys and
 * control groups. Capabilities and seccomp are the caller's part.
 */
int container_privileged(struct spec *s, struct err *e);
/* Adds the rule "c 1:3 rwm". Without `s` it is only checked. */
int container_device_rule(const char *text, struct spec *s, struct err *e);
