/*
 * Limits of Compose files, and of the daemon's reader for them.
 */
#pragma once

#define LIMIT_COMPOSE_FILE (4u << 20)  /* bytes of a Compose file, an env file or one string */
#define LIMIT_COMPOSE_FILES 512u       /* files given, included, extended or named by a key */
#define LIMIT_COMPOSE_DEPTH 64u        /* nesting depth of lists and maps */
#define LIMIT_COMPOSE_NODES 100000u    /* values in all files, with aliases expanded */
#define LIMIT_COMPOSE_VALUE_BYTES 256u /* bytes of text that count as one more value */
#define LIMIT_COMPOSE_LIST 2048u       /* entries of a list or map */
#define LIMIT_COMPOSE_NESTED 16u       /* nesting depth of variables in default values */
#define LIMIT_COMPOSE_EXTENDS 16u      /* length of a chain of `extends` or `include` */
#define LIMIT_COMPOSE_SERVICES 1000u   /* services of a stack */
#define LIMIT_COMPOSE_PROBLEMS 100u    /* problems reported for one stack */

#define LIMIT_READER_INPUT (4u << 20)    /* bytes of a source, as JSON */
#define LIMIT_READER_OUTPUT (16u << 20)  /* bytes of a reading, as JSON */
#define LIMIT_READER_VALUES 500000u      /* JSON values of a reading */
#define LIMIT_READER_MEMORY (256u << 20) /* bytes of a reader's address space */
#define LIMIT_READER_MS 10000            /* from a reader's start to its exit */
#define LIMIT_READERS 2u                 /* readers that run at once */
#define LIMIT_READERS_WAITING 32u        /* sources that wait for a reader */
