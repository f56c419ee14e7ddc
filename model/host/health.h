/*
 * Health check rules.
 *
 * This file validates health checks, applies Docker's defaults, and derives a container's health
 * status from probe results. The engine runs the probes; the managers only validate.
 */
#pragma once

#include <stdbool.h>

#include "model/host/container.h"

/* Validates a health check. Returns 0 or -EINVAL. */
int healthcheck_check(const struct healthcheck *h, struct err *e);
/* Returns whether there is a command to run. It is false for NULL, an empty test and NONE. */
bool healthcheck_is_on(const struct healthcheck *h);
/* Appends the probe's argv to `ret`. `shell` is the image's shell; if empty, /bin/sh -c is used. */
void healthcheck_command(const struct healthcheck *h, const struct strs *shell, struct strs *ret);
/* Returns the timeout of one probe, in ns. */
int64_t healthcheck_timeout(const struct healthcheck *h);
/* Returns the ns until the next probe of a container that has been running for `ran_ns`. */
int64_t healthcheck_wait(const struct healthcheck *h, enum health_status status, int64_t ran_ns);
/*
 * Returns the timing of a readiness probe beside the health check `h`. Its start period lasts until
 * it first passes, and its defaults react sooner, because a failure restarts nothing.
 */
struct healthcheck readiness_timing(const struct healthcheck *h);
/* Returns "starting", "ready" or "unready". */
const char *readiness_name(enum health_status status);
/* Records a probe result and takes ownership of it. Returns true if the status changed. */
bool health_add(struct health *h, const struct healthcheck *check, int64_t started_ns,
		struct health_result *result);
/*
 * Returns the output that best explains the latest failures, or NULL. `h` may be NULL. A probe that
 * has no output or could not run, as while its container stops, does not hide an earlier failure.
 */
const char *health_failure_output(const struct health *h);
