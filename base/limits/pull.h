/*
 * Limits of pulls and pushes, and of the client's credential helpers.
 */
#pragma once

#define LIMIT_TRANSFERS_WAITING 900  /* pulls, and likewise pushes, that wait for a thread */
#define LIMIT_UNPACK_THREADS 3       /* additional unpacking threads of all pulls and loads */
#define LIMIT_INDEX_DOCUMENTS 16     /* documents fetched to find an image in nested indexes */
#define LIMIT_TAG_PAGES 2000         /* pages of a repository's tag list */
#define LIMIT_CREDENTIAL_HELPER_S 60 /* run time of a credential helper without a terminal */
