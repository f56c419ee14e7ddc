/*
 * Limits of a build's inputs: file sync, contexts, downloads, git and SSH agents.
 */
#pragma once

#define LIMIT_SYNC_FILES 5000000     /* files and directories of one transfer or archive */
#define LIMIT_SYNC_LIST (1u << 30)   /* bytes of their list, with paths and extended attributes */
#define LIMIT_SYNC_DEPTH 256         /* directory depth */
#define LIMIT_SYNC_XATTRS (1u << 17) /* bytes of one file's extended attributes */
#define LIMIT_SYNC_REQUESTS 256      /* files that were requested and are not yet complete */
#define LIMIT_SYNC_FOLLOW 1000       /* selected paths, above which all files are sent instead */

#define LIMIT_BUILD_DEFINITION (32u << 20) /* bytes of a Dockerfile and its ignore file */
#define LIMIT_DOWNLOAD_REDIRECTS 10        /* redirects of one download */
#define LIMIT_DOWNLOAD_STALL_S 300         /* without data from an HTTP or git server */
#define LIMIT_GIT_ATTEMPTS 5               /* to fetch a ref that moves meanwhile */
#define LIMIT_GIT_OUTPUT (1u << 20)        /* bytes that a git command prints as its result */
#define LIMIT_SSH_AGENT_CONNECTIONS 64     /* open at once on one forwarded agent socket */
