/*
 * OOM kill notifications.
 *
 * This file follows cgroup-v1/memory.rst and cgroup-v2.rst in the kernel's documentation. See
 * cgroup_oom.h.
 */
#include "runtime/container/cgroup/cgroup_oom.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "base/file.h"
#include "runtime/container/cgroup/cgroup_internal.h"

#define KEY "\noom_kill "

/* v1 notifies through an eventfd, which has to be registered. */
static int listen_v1(int dir, struct cgroup_oom *ret)
{
	char text[32];

	ret->file = openat(dir, "memory.oom_control", O_RDONLY | O_CLOEXEC);
	if (ret->file < 0)
		return -errno;
	ret->event = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
	if (ret->event < 0)
		return -errno;
	(void)snprintf(text, sizeof text, "%d %d", ret->event, ret->file);
	return cgroup_write(dir, "cgroup.event_control", text, NULL);
}

int cgroup_oom_open(const char *root, const char *path, struct cgroup_oom *ret)
{
	bool v2 = false;
	auto_close int dir = cgroup_open_controller(root, path, CGROUP_MEMORY, &v2);
	int rc;

	*ret = CGROUP_OOM_INIT;
	if (dir < 0)
		return dir;
	if (v2) {
		ret->urgent = true;
		ret->event = openat(dir, "memory.events", O_RDONLY | O_CLOEXEC);
		ret->file = ret->event;
		rc = ret->event < 0 ? -errno : 0;
	} else {
		rc = listen_v1(dir, ret);
	}
	if (rc < 0)
		cgroup_oom_close(ret);
	return rc;
}

uint64_t cgroup_oom_count(const struct cgroup_oom *o)
{
	char text[CGROUP_VALUE_MAX];
	uint64_t events;
	const char *at;
	ssize_t n;

	if (!o->urgent)
		(void)!read(o->event, &events, sizeof events);
	n = pread(o->file, text, sizeof text - 1, 0);
	if (n <= 0)
		return 0;
	text[n] = '\0';
	at = strstr(text, KEY);
	return at ? strtoull(at + strlen(KEY), NULL, 10) : 0;
}

void cgroup_oom_close(struct cgroup_oom *o)
{
	if (o->file != o->event)
		fd_close_at(&o->file);
	fd_close_at(&o->event);
	*o = CGROUP_OOM_INIT;
}
