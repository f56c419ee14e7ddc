/*
 * Limits of volumes, their plugins, and calls on the file systems that users name.
 */
#pragma once

#define LIMIT_PLUGINS 64                 /* plugins that are discovered */
#define LIMIT_PLUGIN_CALLS 256           /* concurrent calls of one plugin */
#define LIMIT_PLUGIN_CALL_MS 120000      /* timeout of a call that changes a volume, as in Docker */
#define LIMIT_PLUGIN_QUERY_MS 10000      /* timeout of an activation, a listing or a lookup */
#define LIMIT_PLUGIN_WAIT_MS 15000       /* how long a creation waits for a missing plugin */
#define LIMIT_PLUGIN_RESPONSE (4u << 20) /* bytes of a response */
#define LIMIT_PLUGIN_FILE (64u << 10)    /* bytes of a .spec or .json file */
#define LIMIT_PLUGIN_REFUSALS 8          /* refusals before an Unmount or Remove is given up */
#define LIMIT_VOLUME_NAME 255            /* bytes of a volume's name */

#define LIMIT_VOLUME_RELEASE_MS 60000 /* how long a container's exit waits for an unmount */
#define LIMIT_VOLUME_RETRY_MS 15000   /* the same, if a plugin is down or refuses the call */

#define LIMIT_MOUNT_CALL_MS 10000  /* timeout of one operation on a user's file system */
#define LIMIT_MOUNT_SETUP_MS 30000 /* timeout of mounting a local volume's device */
#define LIMIT_MOUNT_CALLS 32       /* threads that wait for one file system */
#define LIMIT_MOUNT_HURRY_MS 1000  /* timeout of each such operation while the daemon shuts down */
#define LIMIT_MOUNT_ABANDONED 1024 /* threads that still wait after their timeout, on one host */
#define LIMIT_MOUNT_QUEUE_JOBS 16  /* concurrent jobs of containers with the same mounts */
#define LIMIT_MOUNT_JOBS 1024      /* concurrent jobs of all containers with mounts */
