/*
 * Limits of shoal-unpack, the confined process that decompresses and extracts archives.
 */
#pragma once

#define LIMIT_UNPACK_BLOCK (256u << 10)  /* bytes of input in one request */
#define LIMIT_UNPACK_RESPONSE (2u << 20) /* bytes of one response; any pax record fits */
#define LIMIT_UNPACK_MEMORY (1u << 30)   /* bytes of a process's address space */
#define LIMIT_UNPACK_FILES 1024          /* descriptors of a process */
#define LIMIT_UNPACK_STALL_MS 300000     /* time for one block of input */
#define LIMIT_UNPACK_STOP_MS 2000        /* time to remove an unfinished file after an error */
/* Bytes that a decoder may produce without consuming input. A block of bzip2 has up to 47 MB. */
#define LIMIT_UNPACK_EXPANSION (64u << 20)
