/*
 * Replaces agent/session/volume_reporter.c, because the simulated engine has no named volumes.
 */
#include "agent/session/volume_reporter.h"

struct volume_reporter *volume_reporter_new(uv_loop_t *loop, struct engine *e,
					    void (*changed)(void *arg), void *arg)
{
	return NULL;
}

const struct sticky_volumes *volume_reporter_get(const struct volume_reporter *r)
{
	return NULL;
}

void volume_reporter_close(struct volume_reporter *r)
{
}
