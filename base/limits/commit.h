/*
 * Limits of the deployment of one commit.
 */
#pragma once

#define LIMIT_COMMIT_READINGS 100u  /* runs of the Compose reader; each `include` needs another */
#define LIMIT_COMMIT_BUILD_S 3600u  /* for all builds of a commit together */
#define LIMIT_COMMIT_WARNINGS 2000u /* bytes of its warnings that are kept */
#define LIMIT_COMMIT_LOG 1024u      /* bytes of a failed step's output in the error */
