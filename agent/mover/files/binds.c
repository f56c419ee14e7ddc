/*
 * Checking bind mounts' sources. See binds.h.
 */
#include "agent/mover/files/binds.h"

#include <sys/stat.h>

#include "agent/volume/mount_call.h"
#include "base/str.h"

static int source_stat(char *const *args, struct err *e)
{
	struct stat st;

	return stat(args[0], &st) < 0 ? err_code(e, -errno, "cannot find %.255s", args[0]) : 0;
}

int bind_sources_check(const struct template *t, struct err *e)
{
	for (size_t i = 0; t->spec.container && i < t->spec.container->mounts.n; i++) {
		const struct mount *m = &t->spec.container->mounts.v[i];
		const struct mount_request request = {
			.path = m->source, .run = source_stat, .args = {m->source}};

		if (str_same(m->type, "bind") && m->source &&
		    !(m->bind && m->bind->create_mountpoint) && mount_call(&request, e) < 0)
			return err_wrap(
				e, "the target node lacks a bind mount's source for service %s",
				str_or_empty(t->service_name));
	}
	return 0;
}
