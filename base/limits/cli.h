/*
 * Limits of the command line and of the Compose files that it reads.
 */
#pragma once

/* Lines that `shoal` prints while it waits for one service and its output is no terminal */
#define LIMIT_PROGRESS_LINES 1000u

/* Compose files, read by the command line */
#define LIMIT_COMPOSE_FILE (4u << 20) /* bytes of a file, an environment file or a text in it */
#define LIMIT_COMPOSE_FILES 64u       /* files given, extended or named by env_file */
#define LIMIT_COMPOSE_DEPTH 64u       /* lists and maps within one another */
#define LIMIT_COMPOSE_NODES 100000u   /* values of all files, those of aliases counted each time */
#define LIMIT_COMPOSE_LIST 2048u      /* entries of a list or map */
#define LIMIT_COMPOSE_NESTED 16u      /* variables within one another's defaults */
#define LIMIT_COMPOSE_EXTENDS 16u     /* services that extend one another */
#define LIMIT_COMPOSE_SERVICES 1000u  /* services of a stack */
#define LIMIT_COMPOSE_PROBLEMS 100u   /* complaints about one stack */
#define LIMIT_COMPOSE_PORTS 1000u     /* ports of one entry's range */
