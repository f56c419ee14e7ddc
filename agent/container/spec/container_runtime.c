/*
 * The OCI runtime of a container. See container_runtime.h.
 */
#include "agent/container/spec/container_runtime.h"

#include <string.h>

#include "base/spawn.h"

bool runtime_is_builtin(const char *name)
{
	return !str_is_set(name) || strcmp(name, "runc") == 0 || strcmp(name, "shoal") == 0 ||
	       strcmp(name, "io.containerd.runc.v2") == 0;
}

static int runtime_command_find(const struct host_defaults *host, const char *name,
				struct spec_strs *ret, struct err *e)
{
	LIST_EACH (r, &host->runtimes) {
		auto_free char *path = NULL;

		if (strcmp(r->name, name) != 0)
			continue;
		path = spawn_find(r->path);
		if (!path)
			return err_set(e, -EINVAL,
				       "cannot use the runtime %s: its program %s is not installed",
				       name, r->path);
		spec_strs_add(ret, path);
		STRS_EACH (arg, &r->args)
			spec_strs_add(ret, arg);
		return 0;
	}
	return err_set(
		e, -EINVAL,
		"unknown or invalid runtime name: %.64s: HostConfig.Runtime must be one of the "
		"daemon's runtimes",
		name);
}

static bool spec_has_hooks(const struct spec_hooks *h)
{
	return h->prestart.n || h->create_runtime.n || h->create_container.n ||
	       h->start_container.n || h->poststart.n || h->poststop.n;
}

int container_runtime_set(const struct host_defaults *host, const char *name, const char *dir,
			  struct spec *s, struct shim_config *shim, struct err *e)
{
	if (!runtime_is_builtin(name) &&
	    runtime_command_find(host, name, &shim->runtime.command, e) < 0)
		return -EINVAL;
	if (shim->runtime.command.n || spec_has_hooks(&s->hooks)) {
		shim->runtime.container = xstrdup(dir);
		s->root.path = xasprintf("%s/rootfs", dir);
	}
	return 0;
}
