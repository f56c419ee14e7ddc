/*
 * Setting a swarm's state aside.
 *
 * A node that is in no swarm may still find a state in its directory, for example because an
 * operator has copied one there. It may be the only copy of that swarm. See swarm_state.h.
 */
#include <dirent.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>

#include "base/file.h"
#include "base/file_guard.h"
#include "base/fs/lookup.h"
#include "base/limits/swarm/raft.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/str.h"
#include "node/state/swarm_state.h"

#define OLD ".old-"
#define NUMBER_DIGITS 9 /* at most */

/* Returns the highest N below `limit` for which DIR.old-N exists, or 0. */
static long old_number_below(DIR *parent, const char *prefix, long limit)
{
	const struct dirent *entry;
	long highest = 0;

	rewinddir(parent);
	while ((entry = readdir(parent))) {
		const char *text =
			str_has_prefix(entry->d_name, prefix) ? entry->d_name + strlen(prefix) : "";
		size_t digits = strspn(text, "0123456789");
		long n = digits <= NUMBER_DIGITS && !text[digits] ? strtol(text, NULL, 10) : 0;

		if (n < limit)
			highest = MAX_OF(highest, n);
	}
	return highest;
}

/* Deletes the states beyond the limit. Their numbers order them, whatever the clock did. */
static void old_states_trim(DIR *parent, const char *prefix, long newest)
{
	unsigned kept = 1;

	for (long n = newest; (n = old_number_below(parent, prefix, n)) > 0; kept++) {
		auto_free char *name = xasprintf("%s%ld", prefix, n);

		if (kept >= LIMIT_OLD_STATES && dir_remove(dirfd(parent), name, NULL) == 0)
			log_warn("deleted %s, because only %d earlier swarm states are kept", name,
				 LIMIT_OLD_STATES);
	}
}

/* Renames the directory. */
static int state_rename(DIR *parent, const char *dir, struct err *e)
{
	const char *name = strrchr(dir, '/') + 1;
	auto_free char *prefix = xasprintf("%s" OLD, name);
	long n = old_number_below(parent, prefix, LONG_MAX) + 1;
	auto_free char *old = xasprintf("%s" OLD "%ld", dir, n);

	if (rename(dir, old) < 0 || fsync(dirfd(parent)) < 0)
		return err_sys(e,
			       "%s holds a swarm's state: restart shoald to use it, or move its "
			       "files away; cannot rename it",
			       dir);
	log_warn("%s held a swarm's state, which is kept as %s. To use it again, leave the new "
		 "swarm, stop shoald, rename it back and start shoald",
		 dir, old);
	old_states_trim(parent, prefix, n);
	return 0;
}

int swarm_state_set_aside(const char *dir, struct err *e)
{
	auto_free char *node = xasprintf("%s/node.json", dir);
	auto_free char *above = xstrndup(dir, (size_t)(strrchr(dir, '/') - dir) + 1);
	DIR *parent;
	int rc;

	file_guard_run();
	if (file_exists(AT_FDCWD, node) == 0 && !swarm_state_has_log(dir))
		return swarm_state_remove(dir, e);
	parent = opendir(above);
	if (!parent)
		return err_sys(e, "cannot read %s", above);
	rc = state_rename(parent, dir, e);
	(void)closedir(parent);
	return rc;
}
