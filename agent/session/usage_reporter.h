/*
 * Builds the usage reports that a manager requests (model/wire/usage.h).
 */
#pragma once

#include "agent/engine/engine.h"
#include "model/wire/usage.h"

struct usage_reporter;

/* The report is borrowed. Its certificates are left for the callee to fill in. */
typedef void (*usage_reported_fn)(void *arg, struct usage_report *report);

struct usage_reporter *usage_reporter_new(struct engine *e, usage_reported_fn reported, void *arg);
/* Starts a report, unless one is in progress. */
void usage_reporter_request(struct usage_reporter *r);
/* No more callbacks are made. */
void usage_reporter_free(struct usage_reporter *r);
