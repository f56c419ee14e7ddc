/*
 * Limits of the command line and of the Compose files that it reads.
 */
#pragma once

/* Progress lines that `shoal` prints per service when its output is not a terminal. */
#define LIMIT_PROGRESS_LINES 1000u

/* Compose files */
#define LIMIT_COMPOSE_FILE (4u << 20) /* bytes of a Compose file, an env file or one string */
#define LIMIT_COMPOSE_FILES 512u      /* files given, included, extended or named by a key */
#define LIMIT_COMPOSE_DEPTH 64u       /* nesting depth of lists and maps */
#define LIMIT_COMPOSE_NODES 100000u   /* values in all files, with aliases expanded */
#define LIMIT_COMPOSE_LIST 2048u      /* entries of a list or map */
#define LIMIT_COMPOSE_NESTED 16u      /* nesting depth of variables in default values */
#define LIMIT_COMPOSE_EXTENDS 16u     /* length of a chain of `extends` or `include` */
#define LIMIT_COMPOSE_SERVICES 1000u  /* services of a stack */
#define LIMIT_COMPOSE_PROBLEMS 100u   /* problems reported for one stack */
