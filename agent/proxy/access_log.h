/*
 * Saving the access log that HAProxy writes. README.md describes the design.
 */
#pragma once

#include "base/err.h"

#define PROXY_ACCESS_FIFO "access"

struct engine;
struct proxy;

/* Opens the FIFO, unless it is open. */
int access_log_open(struct proxy *p, struct err *e);
/* Deletes old entries, and retries to record a loss. Call it regularly. */
void access_log_check(struct proxy *p);
/* Closes the FIFO, if it is open. A write in progress is completed. */
void access_log_close(struct proxy *p);
/* Deletes the files, also if the node has no proxy at present. */
void access_log_remove(struct engine *engine);
