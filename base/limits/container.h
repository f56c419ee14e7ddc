/*
 * Limits of the container runtime and the shim.
 */
#pragma once

#define LIMIT_SPEC_JSON (4u << 20)   /* bytes of a config.json or shim.json */
#define LIMIT_SPEC_LIST 65536        /* entries of a list in them */
#define LIMIT_SECCOMP_SECONDS 2      /* of processor time for a policy that may have no end */
#define LIMIT_EXEC_STRING 131071     /* bytes of an argument or variable of a program: Linux' own */
#define LIMIT_SHIM_FRAME (64u << 10) /* bytes of a frame's body on shim.sock */
#define LIMIT_SHIM_READ (32u << 10)  /* bytes read from a shim's connection or stdio at once */
#define LIMIT_SHIM_CLIENTS 64        /* connections to one shim */
#define LIMIT_ATTACHED 60            /* clients attached to one program; the others are ours */
#define LIMIT_SHIM_QUEUE (4u << 20)  /* bytes that may wait for one attached client */
#define LIMIT_SHIM_STALL_MS 30000   /* one that looks on and takes nothing for so long is dropped */
#define LIMIT_SHIM_SPOOL (1u << 30) /* bytes on disk for one that takes nothing at present */
#define LIMIT_SHIM_STDIN (64u << 10) /* bytes of stdin that the container has not read */
#define LIMIT_LOG_PIECE (16u << 10)  /* bytes of a log line before it is split, as docker does */
#define LIMIT_LOG_ATTRIBUTES 16384   /* bytes that log options add to each line */
#define LIMIT_PASSWD (1u << 20)      /* bytes of an image's passwd or group file */
#define LIMIT_GROUPS 1024            /* additional groups of a process */
#define LIMIT_ID_MAPS 340            /* ranges of a user namespace: what the kernel takes */
#define LIMIT_HOOK_MS 600000         /* milliseconds a hook without a timeout of its own may take */
#define LIMIT_NOTIFY 4096            /* bytes of a container's message on its NOTIFY_SOCKET */
#define LIMIT_NOTIFY_MS 600000       /* milliseconds that `start` waits for its READY=1 */
#define LIMIT_NOTIFY_HOST_MS 5000    /* milliseconds that the host's NOTIFY_SOCKET may take */
#define LIMIT_BUS_MS 30000           /* milliseconds of one conversation with systemd */
#define LIMIT_BUS_MESSAGE (256u << 10) /* bytes of one message of D-Bus */
#define LIMIT_PRESERVE_FDS 1024        /* descriptors handed on to a container */
#define LIMIT_OCI_STATE (64u << 10)    /* bytes of a container's state.json */
#define LIMIT_OCI_ID 255               /* characters of a container's id */
