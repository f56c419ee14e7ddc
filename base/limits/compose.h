/*
 * Limits of the daemon's Compose reader. Those of the file format are in cli.h.
 */
#pragma once

#define LIMIT_READER_INPUT (4u << 20)    /* bytes of a source, as JSON */
#define LIMIT_READER_OUTPUT (16u << 20)  /* bytes of a reading, as JSON */
#define LIMIT_READER_VALUES 500000u      /* JSON values of a reading */
#define LIMIT_READER_MEMORY (256u << 20) /* bytes of a reader's address space */
#define LIMIT_READER_MS 10000            /* from a reader's start to its exit */
#define LIMIT_READERS 2u                 /* readers that run at once */
#define LIMIT_READERS_WAITING 32u        /* sources that wait for a reader */
