/*
 * Limits of the classic build API, POST /build.
 */
#pragma once

/* bytes of the latest output that a quiet build keeps, to show it if the build fails */
#define LIMIT_CLASSIC_QUIET_OUTPUT (1u << 20)
/* how long a build and the request with its context wait for each other */
#define LIMIT_CLASSIC_UPLOAD_MS 10000
