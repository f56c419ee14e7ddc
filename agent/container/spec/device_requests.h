/*
 * HostConfig.DeviceRequests.
 *
 * The driver "cdi" takes qualified CDI names. The drivers "nvidia" and "amd", which --gpus selects
 * by capability, stand for the CDI devices of the kind "VENDOR.com/gpu".
 */
#pragma once

#include "model/host/container.h"
#include "runtime/container/spec/spec.h"

/*
 * Applies the edits of the requested devices, as cdi_edits_apply() does, from the specifications in
 * `dirs`. Returns -EINVAL or -ENOSYS. It blocks.
 */
int device_requests_apply(const struct host_config *h, const struct strs *dirs, struct spec *s,
			  struct spec_strs *groups, struct err *e);
