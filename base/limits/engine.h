/*
 * Limits of the engine's operations on containers: exec, events, diff and top, and of its jobs.
 */
#pragma once

#define LIMIT_RESTART_DELAY_MS 60000    /* the longest delay of a restart policy, as in Docker */
#define LIMIT_START_WARNINGS 10u        /* containers with a failing start that warnings name */
#define LIMIT_EXECS 1024                /* execs remembered per container */
#define LIMIT_EXEC_KEPT_MS 300000       /* how long a finished exec is remembered, as in Docker */
#define LIMIT_HEALTH_LOG 5              /* health check results that are shown, as in Docker */
#define LIMIT_HEALTH_OUTPUT 4096        /* bytes kept of a health check's output, as in Docker */
#define LIMIT_EVENTS 256                /* events kept for late subscribers, as in Docker */
#define LIMIT_LOG_FILES 1000            /* rotated log files of a container */
#define LIMIT_WALKS 16                  /* requests waiting for a walk of a container's files */
#define LIMIT_CHANGES (1 << 20)         /* files examined for a container's diff */
#define LIMIT_CHANGES_DEPTH 256         /* directory depth of such a file */
#define LIMIT_CHANGES_TEXT (128u << 20) /* bytes of all changed paths in a diff */
#define LIMIT_LINKED_TEXT (64u << 20)   /* bytes of the paths remembered as hard link targets */
#define LIMIT_PS_OUTPUT (4u << 20)      /* bytes of output of the host's ps for one `top` */
#define LIMIT_PS_MS 10000               /* timeout of ps */
#define LIMIT_PS_ARGS 1024              /* characters of the arguments of ps */
#define LIMIT_DETACH_KEYS 32            /* keys in a detach sequence */
#define LIMIT_COMPOSE_SUBSCRIBE_MS 5000 /* how long a start waits for Compose to request events */

#define LIMIT_POOL_JOBS 28        /* jobs on the thread pool at once */
#define LIMIT_POOL_RESERVE 8      /* further pool threads, for Raft and TLS handshakes */
#define LIMIT_POOL_STALL_MS 30000 /* time without a finished job before a full pool is reported */
