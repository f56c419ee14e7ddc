/*
 * Limits of `cp`, in the daemon and in the client. A build's COPY shares those of names and links.
 */
#pragma once

#define LIMIT_COPIES 128             /* copies in progress on one host; each has a thread */
#define LIMIT_COPY_DEPTH 256         /* directory depth below the path that is copied */
#define LIMIT_COPY_NAMES (64u << 20) /* bytes of the names of the directories being archived */
#define LIMIT_COPY_LINKS (64u << 20) /* bytes of the paths remembered as hard link targets */
#define LIMIT_COPY_START_MS 10000    /* how long a start or an unmount waits for copies */
#define LIMIT_COPY_ABANDON_MS 5000   /* how long a copy that was told to stop is waited for */
#define LIMIT_COPIES_WITH_MOUNTS 32  /* copies in progress for one container with mounts */
