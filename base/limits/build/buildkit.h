/*
 * Limits of BuildKit's protocol in the daemon.
 */
#pragma once

#define LIMIT_BUILDKIT_SOLVES 512          /* unfinished builds on one connection */
#define LIMIT_BUILDKIT_REF 256             /* bytes of the name that a client gives to a build */
#define LIMIT_BUILDKIT_PAIR_MS 10000       /* wait for the build or session that a call names */
#define LIMIT_BUILDKIT_STATUS (256u << 10) /* bytes of unsent progress at which a build waits */
#define LIMIT_BUILDKIT_EXCERPT (32u << 10) /* bytes of the Dockerfile sent with an error */
#define LIMIT_BUILDKIT_STOP_MS 1000 /* time for a client to learn that the daemon is stopping */
