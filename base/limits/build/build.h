/*
 * Limits of the builder as a whole. Its modules have headers of their own.
 */
#pragma once

#define LIMIT_BUILD_CLIENTS 1024     /* classic builds, BuildKit connections and sessions at once */
#define LIMIT_BUILD_PLATFORMS 32     /* platforms of one build */
#define LIMIT_BUILD_STEPS_AT_ONCE 16 /* steps of one build that run at the same time */
#define LIMIT_BUILD_FETCHES_AT_ONCE 8 /* contexts, URLs and repositories that one build fetches */
