/*
 * What a log reader (engine_logs()) has left out.
 */
#pragma once

struct engine_logs;

/*
 * Returns why the reader skipped a file or its rest: -EBADMSG for a damaged one, another -errno, or
 * 0. Call it from the callback `end`.
 */
int engine_logs_skipped(const struct engine_logs *l);
