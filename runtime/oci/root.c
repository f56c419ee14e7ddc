/*
 * The root mount of a container without its own mount namespace. See root.h.
 */
#include "runtime/oci/root.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mount.h>
#include <sys/stat.h>

#include "base/file.h"
#include "base/mem.h"

/* Returns the ID of the topmost mount at `path`, or 0 if it is unknown. */
static uint64_t mount_at(const char *path)
{
	struct statx st;

	if (statx(AT_FDCWD, path, 0, STATX_MNT_ID, &st) < 0 || !(st.stx_mask & STATX_MNT_ID))
		return 0;
	return st.stx_mnt_id;
}

/* Returns the ID of the parent of mount `id`, or 0 if there is no such mount. */
static uint64_t mount_below(uint64_t id)
{
	FILE *f = fopen("/proc/self/mountinfo", "re");
	uint64_t one, below, found = 0;

	while (f && !found && fscanf(f, "%" SCNu64 " %" SCNu64 "%*[^\n]", &one, &below) == 2)
		if (one == id)
			found = below;
	if (f)
		(void)fclose(f);
	return found;
}

int root_record(const struct oci_container *c, const char *path, struct err *e)
{
	auto_free char *clean = path ? realpath(path, NULL) : NULL;
	auto_buf text = BUF_INIT(PATH_MAX + 32);

	if (!clean)
		return err_sys(e, "cannot resolve the root path %s", path ? path : "(none)");
	if (clean[1] == 0)
		return err_set(
			e, -EINVAL,
			"config.json: root.path cannot be / without a mount namespace in "
			"linux.namespaces, because the container's mounts would cover the host's");
	buf_addf(&text, "%" PRIu64 " %s", mount_at(clean), clean);
	return oci_state_put(c, OCI_ROOT_FILE, &text, e);
}

int root_release(const struct oci_container *c, struct err *e)
{
	auto_buf text = BUF_INIT(PATH_MAX + 32);
	int rc = file_read_at(c->dir, OCI_ROOT_FILE, &text);
	uint64_t before;
	char *path;

	if (rc == -ENOENT)
		return 0;
	if (rc < 0)
		return err_code(e, rc, "cannot read the recorded root mount of container %s",
				c->id);
	before = strtoull(buf_text(&text), &path, 10);
	path += *path == ' ';
	/* Our mount is a direct child of the recorded one. Leave any other mount alone. */
	if (!before || mount_below(mount_at(path)) != before)
		return 0;
	return umount2(path, MNT_DETACH) < 0
		       ? err_sys(e, "cannot unmount the root of container %s at %s", c->id, path)
		       : 0;
}
