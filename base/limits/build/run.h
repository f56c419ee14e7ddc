/*
 * Limits of RUN steps.
 */
#pragma once

#define LIMIT_BUILD_MOUNTS 256      /* of one step; each can cost a thread, a mount or a cache */
#define LIMIT_BUILD_SPARE_INODES 64 /* a step is killed if the data root has fewer free inodes */
#define LIMIT_BUILD_PIDS 16384      /* processes and threads of one step */
#define LIMIT_BUILD_PIDS_PART 8     /* a step gets at most this fraction of the host's PIDs */
#define LIMIT_BUILD_SHIM_MS 60000   /* for a step's shim to respond, or to exit once it is killed */
#define LIMIT_BUILD_SECRET_ENV (1u << 20) /* bytes of all secret variables of one step */
