/*
 * Loads what confines a container. See container_confine.h.
 */
#include "agent/container/container_confine.h"

#include "agent/container/spec/apparmor.h"
#include "base/file.h"
#include "runtime/container/process/caps.h"
#include "runtime/container/seccomp/seccomp_default_spec.h"
#include "runtime/container/seccomp/seccomp_filter.h"

static int set_filter(const struct container *c, const char *exec_root, struct spec *spec,
		      struct shim_config *shim, struct err *e)
{
	auto_free char *filters = xasprintf("%s/seccomp", exec_root);
	uint64_t caps = 0;
	int rc = 0;

	if (spec->linux_.seccomp.default_action) /* the shim compiles custom profiles */
		return 0;
	if (c->host.privileged)
		return 0;
	STRS_EACH (opt, &c->host.security_opt)
		if (strcmp(opt, "seccomp=unconfined") == 0 ||
		    strcmp(opt, "seccomp:unconfined") == 0)
			return 0;
	rc = caps_parse(&spec->process.capabilities.bounding, &caps, e);
	if (rc < 0)
		return rc;
	if (shim->runtime.command.n) {
		seccomp_default_spec(caps, &spec->linux_.seccomp);
		return 0;
	}
	rc = dir_make(filters, 0700, e);
	if (rc < 0)
		return rc;
	return seccomp_filter_ensure(filters, caps, &shim->seccomp_filter, e);
}

int container_confine(const struct container *c, const char *exec_root, struct spec *spec,
		      struct shim_config *shim, struct err *e)
{
	int rc = set_filter(c, exec_root, spec, shim, e);

	if (rc < 0 || !spec->process.apparmor_profile)
		return rc;
	return apparmor_ensure(spec->process.apparmor_profile, e);
}
