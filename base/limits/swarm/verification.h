/*
 * Limits of the verification of backups (docs/reference/backups.md).
 */
#pragma once

#define LIMIT_VERIFICATION_START_S 3600 /* time for the container to become healthy and ready */
#define LIMIT_VERIFICATION_RUNNING_S 10 /* how long it must then keep running */
#define LIMIT_VERIFICATION_COMMAND_S 60 /* how long a failing command is then repeated */

/* Bytes of the service's template, secrets and configs, which share a frame with other orders. */
#define LIMIT_VERIFICATION_ORDER (1u << 20)
/* A bind-mounted directory with more files or levels is not searched for sockets, but omitted. */
#define LIMIT_VERIFICATION_BIND_FILES 10000u
#define LIMIT_VERIFICATION_BIND_DEPTH 32u
#define LIMIT_VERIFICATION_OUTPUT 340u /* bytes of the container's output in an error */
#define LIMIT_VERIFICATION_NAMES 32u   /* checks, and omitted mounts, that a report names */
