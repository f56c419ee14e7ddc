/*
 * Limits of `cp`, in the daemon and in the client. A build's COPY shares those of names and links.
 */
#pragma once

#define LIMIT_COPIES 128             /* copies in progress on one host; each has a thread */
#define LIMIT_COPY_DEPTH 256         /* directory depth below the path that is copied */
#define LIMIT_COPY_NAMES (64u << 20) /* bytes of the names of the directories being archived */
#define LIMIT_COPY_LINKS (64u << 20) /* bytes of the paths remembered as hard link targets */
#define LIMIT_COPY_START_MS 10000    /* how long a container's start waits for copies */
