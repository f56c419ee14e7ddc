/*
 * Limits of the container runtime and the shim.
 */
#pragma once

#define LIMIT_SPEC_JSON (4u << 20)   /* bytes of a config.json or shim.json */
#define LIMIT_SPEC_LIST 65536        /* entries of a list in those files */
#define LIMIT_SECCOMP_SECONDS 2      /* CPU time for compiling a policy, which may never finish */
#define LIMIT_EXEC_STRING 131071     /* bytes of an argument or variable, as in Linux */
#define LIMIT_SHIM_FRAME (64u << 10) /* bytes of a frame's body on shim.sock */
#define LIMIT_SHIM_READ (32u << 10)  /* bytes read from a shim's connection or stdio at once */
#define LIMIT_SHIM_CLIENTS 64        /* connections to one shim */
#define LIMIT_ATTACHED 60 /* clients attached to one process; the rest are for the daemon */
#define LIMIT_SHIM_QUEUE (4u << 20) /* bytes queued for one attached client */
/* a watching client that reads nothing for this long is dropped */
#define LIMIT_SHIM_STALL_MS 30000
#define LIMIT_SHIM_SPOOL (1u << 30)    /* bytes spooled to disk for a client that is not reading */
#define LIMIT_SHIM_STDIN (64u << 10)   /* bytes of stdin buffered for the container */
#define LIMIT_ORPHAN_STATUS_MS 5000    /* wait for the exit status from an unreachable shim */
#define LIMIT_SPARE_FORKS 32           /* shims that one execution of the spare forks */
#define LIMIT_OVERLAYS_RETIRED 512     /* overlays of exited containers that await their unmount */
#define LIMIT_LOG_PIECE (16u << 10)    /* bytes of a log line before it is split, as in Docker */
#define LIMIT_LOG_ATTRIBUTES 16384     /* bytes that log options add to each line */
#define LIMIT_PASSWD (1u << 20)        /* bytes of an image's passwd or group file */
#define LIMIT_GROUPS 1024              /* supplementary groups of a process */
#define LIMIT_ID_MAPS 340              /* ID ranges of a user namespace (the kernel's limit) */
#define LIMIT_HOOK_MS 600000           /* timeout of a hook that sets none */
#define LIMIT_NOTIFY 4096              /* bytes of a container's message on its NOTIFY_SOCKET */
#define LIMIT_NOTIFY_MS 600000         /* how long `start` waits for READY=1 */
#define LIMIT_NOTIFY_HOST_MS 5000      /* timeout of the host's NOTIFY_SOCKET */
#define LIMIT_BUS_MS 30000             /* timeout of one exchange with systemd */
#define LIMIT_BUS_MESSAGE (256u << 10) /* bytes of a D-Bus message */
#define LIMIT_PRESERVE_FDS 1024        /* descriptors passed to a container */
#define LIMIT_OCI_STATE (64u << 10)    /* bytes of a container's state.json */
#define LIMIT_OCI_ID 255               /* characters of a container ID */
