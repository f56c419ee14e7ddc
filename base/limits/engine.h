/*
 * Limits of the engine's operations on containers: exec, events, diff and top.
 */
#pragma once

#define LIMIT_EXECS 1024          /* processes executed in one container that are remembered */
#define LIMIT_EXEC_KEPT_MS 300000 /* milliseconds for which one that ended is (docker's figure) */
#define LIMIT_HEALTH_LOG 5        /* results of a health check that are shown (docker's figure) */
#define LIMIT_HEALTH_OUTPUT 4096  /* bytes of a probe's output that are kept (docker's figure) */
#define LIMIT_EVENTS 256          /* events that are kept for late readers (docker's figure) */
#define LIMIT_LOG_FILES 1000      /* rotated log files of a container */
#define LIMIT_WALKS 16            /* requests that wait for walks through containers' files */
#define LIMIT_CHANGES (1 << 20)   /* files that are looked at to tell what a container changed */
#define LIMIT_CHANGES_DEPTH 256   /* folders on the way to one of them */
#define LIMIT_CHANGES_TEXT (128u << 20) /* bytes of the paths of those that it changed */
#define LIMIT_LINKED_TEXT (64u << 20)   /* bytes of those that hard links may refer to */
#define LIMIT_PS_OUTPUT (4u << 20)      /* bytes that the host's ps may say for one `top` */
#define LIMIT_PS_MS 10000               /* milliseconds it may take */
#define LIMIT_PS_ARGS 1024              /* characters of its arguments */
#define LIMIT_DETACH_KEYS 32            /* keys that leave a terminal */
