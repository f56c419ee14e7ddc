/*
 * What the mover does to all of a node's copies: recovery at the daemon's start, and the sweep.
 */
#include <fcntl.h>

#include "agent/mover/actions.h"
#include "agent/mover/files/copy.h"
#include "agent/mover/files/installation.h"
#include "agent/mover/mover.h"
#include "base/fs/below.h"
#include "base/limits/snapshot.h"
#include "base/log.h"
#include "base/str.h"

static int copies_list(const char *dir, struct strs *ret, struct err *e)
{
	auto_close int fd = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	auto_dir_names names = {0};
	int rc = fd < 0 ? -errno : dir_names_read(fd, LIMIT_SCAN_NAMES, &names);

	for (size_t i = 0; i < names.n; i++)
		if (names.v[i][0] != '.')
			*LIST_ADD(ret) = xasprintf("%s/%s", dir, names.v[i]);
	return rc < 0 && rc != -ENOENT ? err_code(e, rc, "cannot read %s", dir) : 0;
}

int mover_recover(const struct engine *engine, struct err *e)
{
	auto_free char *dir = xasprintf("%s/volumes/.mover", engine->config.data_root);
	CLEANUP(strs_done) struct strs copies = {0};
	int rc = copies_list(dir, &copies, e);

	STRS_EACH (copy, &copies)
		if (installation_resume(copy, e) < 0)
			return err_wrap(e, "cannot finish replacing volumes with the copy %s",
					copy);
	return rc;
}

int copies_sweep(struct engine *engine, const char *dir, const struct strs *keep,
		 struct strs *created)
{
	CLEANUP(strs_done) struct strs copies = {0};
	struct err e = ERR_INIT;
	int rc = copies_list(dir, &copies, &e);

	if (rc < 0)
		log_warn("%s", err_text(&e));
	STRS_EACH (copy, &copies) {
		const char *name = path_last_name(copy);

		if (strs_has(keep, name))
			continue;
		if ((str_has_prefix(name, STANDBY_COPY_PREFIX) &&
		     copy_keep_stale(copy, created, &e) < 0) ||
		    copy_remove(copy, &e) < 0) {
			log_warn("cannot clear away the copy %s: %s; retrying", copy, err_text(&e));
			rc = e.code;
		}
	}
	return rc;
}
