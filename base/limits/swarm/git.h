/*
 * Limits of git when it reads the repository of a followed stack.
 */
#pragma once

#define LIMIT_GIT_URL 500     /* bytes of a URL */
#define LIMIT_GIT_BRANCH 200  /* bytes of a branch's name */
#define LIMIT_GIT_HOSTS 16384 /* bytes of the addresses that git may try, as a hosts file */

#define LIMIT_GIT_RESOLVE_S 30        /* time to find a branch's commit */
#define LIMIT_GIT_CHECKOUT_S 600      /* time to fetch a commit and check it out */
#define LIMIT_GIT_MEMORY (512u << 20) /* bytes of private memory of each process */
#define LIMIT_GIT_BYTES (512u << 20)  /* bytes of a commit's pack, and again of its files */
#define LIMIT_GIT_FILES 100000u       /* its files, links and directories */
#define LIMIT_GIT_PATH 1024u          /* bytes of a path in it */
#define LIMIT_GIT_SUBJECT 200u        /* bytes of its subject that are kept */
