/*
 * Limits of the host's shutdown. Those of the last copies are in swarm/volumes.h.
 */
#pragma once

/*
 * How long the daemon waits for all containers to stop and for the last copies. Together with the
 * units' TimeoutStopSec, it must stay below the 30 minutes after which systemd forces a reboot.
 */
#define LIMIT_SHUTDOWN_MS 900000
/* The grace period of a container that has an unlimited one. It leaves time for its dependencies.
 */
#define LIMIT_SHUTDOWN_GRACE_MS 600000
/*
 * For how long a shutdown reports no task's exit. A longer one must not keep the managers from
 * replacing the tasks, so this is the default time after which they take a silent node for down.
 */
#define LIMIT_SHUTDOWN_QUIET_MS 15000
