/*
 * The host paths and volumes that a container's user has named.
 *
 * Any of them may be on a file system that does not respond, so a job that touches them, or waits
 * for a process that does, must stay off the thread pool.
 */
#pragma once

#include "agent/engine/engine_impl.h"

/*
 * Returns whether the container has a bind mount, a device, or any volume other than an anonymous
 * local directory. Call it on the event loop.
 */
bool container_has_user_paths(const struct container *c);
/*
 * Starts a job that may wait for those. Containers that name the same ones share a queue. For a
 * container without any, the job runs on the thread pool.
 */
void container_job_start(struct engine *engine, const struct container *c, struct job *j);
/* Like container_job_start(), for work that must not queue behind other containers. */
void container_job_start_alone(struct engine *engine, const struct container *c, struct job *j);
/* Calls mount_probe() for the devices that `h` names. It blocks. */
int container_devices_probe(const struct host_config *h, struct err *e);
