/*
 * Limits of RUN steps.
 */
#pragma once

#define LIMIT_BUILD_PIDS 16384    /* processes and threads of one step */
#define LIMIT_BUILD_PIDS_PART 8   /* a step gets at most this fraction of the host's PIDs */
#define LIMIT_BUILD_SHIM_MS 60000 /* for a step's shim to respond, or to exit once it is killed */
#define LIMIT_BUILD_SECRET_ENV (1u << 20) /* bytes of all secret variables of one step */
