/*
 * Loading OCI bundles. See bundle.h.
 */
#include "runtime/oci/bundle.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/file.h"
#include "base/limits/container.h"
#include "base/mem.h"
#include "runtime/container/spec/defaults.h"
#include "runtime/container/root/rootfs.h"
#include "runtime/container/userns.h"

static void make_absolute(char **path, const char *bundle)
{
	char *old = *path;

	if (!old || old[0] == '/')
		return;
	*path = xasprintf("%s/%s", bundle, old);
	free(old);
}

static bool is_number(int64_t have, int64_t want)
{
	return want < 0 ? have < 0 : have == want;
}

/* Returns true if the same allow rule is already present, with no deny rule after it. */
static bool is_allowed(const struct spec_resources *r, const struct default_device_rule *want)
{
	for (size_t i = r->devices.n; i-- > 0;) {
		const struct spec_device_rule *d = &r->devices.v[i];

		if (!d->allow)
			return false;
		if (d->type && d->type[0] == want->type && is_number(d->major, want->major) &&
		    is_number(d->minor, want->minor) && d->access &&
		    strcmp(d->access, want->access) == 0)
			return true;
	}
	return false;
}

void bundle_add_device_rules(struct spec *s)
{
	const struct default_device_rule *d = container_defaults.device_rules;

	if (!s->linux_.resources.devices.n)
		return;
	for (; d->type; d++)
		if (d->allow && !is_allowed(&s->linux_.resources, d))
			spec_add_device_rule(s, true, d->type, d->major < 0 ? SPEC_UNSET : d->major,
					     d->minor < 0 ? SPEC_UNSET : d->minor, d->access);
}

static int check_errno(const char *action, int64_t number, const char *name, struct err *e)
{
	if (number == SPEC_UNSET || !action || strcmp(action, "SCMP_ACT_ERRNO") == 0 ||
	    strcmp(action, "SCMP_ACT_TRACE") == 0)
		return 0;
	return err_set(e, -EINVAL,
		       "config.json: linux.seccomp: %s applies only to SCMP_ACT_ERRNO and "
		       "SCMP_ACT_TRACE, not to %.64s",
		       name, action);
}

static int check_seccomp(const struct spec_seccomp *s, struct err *e)
{
	int rc = check_errno(s->default_action, s->default_errno_ret, "defaultErrnoRet", e);

	for (size_t i = 0; rc == 0 && i < s->syscalls.n; i++)
		rc = check_errno(s->syscalls.v[i].action, s->syscalls.v[i].errno_ret, "errnoRet",
				 e);
	return rc;
}

int bundle_load(const char *path, char **ret_path, struct spec *ret, struct err *e)
{
	auto_free char *bundle = realpath(path && *path ? path : ".", NULL);
	auto_buf text = BUF_INIT(LIMIT_SPEC_JSON);
	auto_close int dir = bundle ? open(bundle, O_PATH | O_DIRECTORY | O_CLOEXEC) : -1;
	int rc;

	if (dir < 0)
		return err_sys(e, "cannot open the bundle %s", path && *path ? path : ".");
	rc = file_read_at(dir, "config.json", &text);
	if (rc == -ENOENT)
		return err_set(e, rc, "JSON specification file config.json not found in %s",
			       bundle);
	if (rc < 0)
		return err_code(e, rc, "cannot read %s/config.json", bundle);
	rc = spec_parse(buf_text(&text), text.len, SPEC_BUNDLE, ret, e);
	if (rc < 0)
		return rc;
	rc = check_seccomp(&ret->linux_.seccomp, e);
	if (rc < 0) {
		spec_done(ret);
		return rc;
	}
	/*
	 * An unprivileged user cannot set device rules, and the host restricts its devices anyway.
	 */
	if (!ret->linux_.resources.devices.n && !userns_is_unprivileged())
		spec_add_device_rule(ret, false, 'a', SPEC_UNSET, SPEC_UNSET, "rwm");
	bundle_add_device_rules(ret);
	make_absolute(&ret->root.path, bundle);
	for (size_t i = 0; i < ret->mounts.n; i++)
		if (rootfs_is_bind(&ret->mounts.v[i]))
			make_absolute(&ret->mounts.v[i].source, bundle);
	*ret_path = TAKE_PTR(bundle);
	return 0;
}
