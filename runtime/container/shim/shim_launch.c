/*
 * The steps of the shim that depend on the container's runtime and hooks. See shim_launch.h.
 */
#include "runtime/container/shim/shim_launch.h"

#include <string.h>
#include <sys/stat.h>

#include "base/file.h"

static const char *shim_container_id(const struct shim *s)
{
	return strrchr(s->runtime.container, '/') + 1;
}

int shim_launch_create(struct shim *s, struct launch *l, struct spec *spec,
		       struct external *runtime, int *ret_exit_code, struct err *e)
{
	int rc;

	s->runtime = *runtime;
	*runtime = (struct external){0};
	if (!s->runtime.container)
		return launch_create(l, &s->container, ret_exit_code, e);
	if (s->runtime.command.n)
		return external_create(&s->runtime, l, spec, &s->container, ret_exit_code, e);
	/* Hooks read the bundle's config.json, so the root is attached below the bundle. */
	if (mkdir("rootfs", 0700) < 0 && errno != EEXIST)
		return err_sys(e, "cannot create the directory rootfs");
	l->id = shim_container_id(s);
	l->bundle = s->runtime.container;
	rc = launch_create(l, &s->container, ret_exit_code, e);
	if (rc < 0)
		shim_launch_ended(s);
	return rc;
}

int shim_launch_external_exec(struct shim *s, const struct launch *l, struct spec *spec,
			      const struct external *runtime, int *ret_exit_code, struct err *e)
{
	s->held = true;
	return external_exec(runtime, l, spec, &s->container, ret_exit_code, e);
}

int shim_launch_start(struct shim *s, struct err *e)
{
	if (s->held) {
		s->held = false;
		return 0;
	}
	return s->runtime.command.n ? external_start(&s->runtime, e)
				    : launch_start(&s->container, e);
}

/* A failure of these hooks does not affect the container (runtime-spec, "Lifecycle"). */
static void shim_hook_failed(const void *arg, const char *text)
{
}

/* Reads config.json again, because the shim does not keep it in memory. */
static void shim_hooks_run(const struct shim *s, bool stopped)
{
	auto_buf text = BUF_INIT(LIMIT_SPEC_JSON);
	struct spec spec;
	const struct hook_state state = {.id = shim_container_id(s),
					 .bundle = s->runtime.container,
					 .status = stopped ? "stopped" : "running",
					 .pid = stopped ? 0 : s->container.pid,
					 .spec = &spec};

	if (file_read_at(s->dir, "config.json", &text) < 0 ||
	    spec_parse(buf_text(&text), text.len, 0, &spec, NULL) < 0)
		return;
	hooks_run_all(stopped ? &spec.hooks.poststop : &spec.hooks.poststart,
		      stopped ? "poststop" : "poststart", &state, shim_hook_failed, NULL);
	spec_done(&spec);
}

void shim_launch_started(struct shim *s)
{
	if (s->runtime.container && !s->runtime.command.n)
		shim_hooks_run(s, false);
}

void shim_launch_ended(struct shim *s)
{
	if (s->runtime.command.n)
		external_delete(&s->runtime);
	else if (s->runtime.container)
		shim_hooks_run(s, true);
}
