/*
 * Replacing the Raft log.
 *
 * After a recovery the old log is archived and, on a manager, a new one takes its place. Every step
 * is idempotent, so the switch can resume after a crash. See swarm_state.h.
 */
#include <dirent.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#include "base/clock.h"
#include "base/file.h"
#include "base/fs/lookup.h"
#include "base/limits/swarm/raft.h"
#include "base/mem.h"
#include "node/state/swarm_state.h"

#define NEW_LOG "raft.new"

int swarm_log_prepare(const char *dir, char **ret, struct err *e)
{
	auto_free char *path = xasprintf("%s/" NEW_LOG, dir);
	int rc = dir_make(dir, 0700, e);

	if (rc == 0)
		rc = dir_remove(AT_FDCWD, path, e);
	if (rc == 0)
		rc = dir_make(path, 0700, e);
	if (rc == 0)
		*ret = TAKE_PTR(path);
	return rc;
}

static int log_move(int dirfd, const char *dir, const char *from, const char *to, struct err *e)
{
	if (renameat(dirfd, from, dirfd, to) < 0 && errno != ENOENT)
		return err_sys(e, "cannot rename %s/%s to %s", dir, from, to);
	return fsync(dirfd) < 0 ? err_sys(e, "cannot write %s", dir) : 0;
}

static int is_old_log(const struct dirent *entry)
{
	return strncmp(entry->d_name, SWARM_OLD_LOG, strlen(SWARM_OLD_LOG)) == 0;
}

bool swarm_state_has_log(const char *dir)
{
	DIR *d = opendir(dir);
	const struct dirent *entry;
	bool found = false;
	int error;

	if (!d)
		return errno != ENOENT;
	while (!found && (entry = dir_next(d, &error)))
		found = strcmp(entry->d_name, "raft") == 0 ||
			strcmp(entry->d_name, SWARM_LOG_ASIDE) == 0 || is_old_log(entry);
	(void)closedir(d);
	return found || error;
}

/*
 * Deletes all but the newest LIMIT_OLD_LOGS archived logs. Their names sort by date, but `latest`
 * is always kept, because the clock may have been set back.
 */
static void old_logs_trim(int dirfd, const char *dir, const char *latest)
{
	struct dirent **v;
	int n = scandir(dir, &v, is_old_log, alphasort), left = n;

	for (int i = 0; i < n; i++) {
		if (left > LIMIT_OLD_LOGS && strcmp(v[i]->d_name, latest) != 0) {
			(void)dir_remove(dirfd, v[i]->d_name, NULL);
			left--;
		}
		free(v[i]);
	}
	if (n >= 0)
		free(v);
}

/* The generation number keeps two names from the same second distinct. */
char *swarm_log_archive_name(int64_t now_ns, const struct generation *g)
{
	time_t now = (time_t)(now_ns / NS_PER_SEC);
	struct tm tm;
	char text[32];

	(void)gmtime_r(&now, &tm);
	(void)strftime(text, sizeof text, "%Y%m%dT%H%M%SZ", &tm);
	return xasprintf(SWARM_OLD_LOG "%s-%llu", text, (unsigned long long)g->number);
}

/* Archives the log with a link to its encryption key, because a worker deletes the original. */
static int old_log_archive(int fd, const char *dir, const char *old, struct err *e)
{
	int rc = file_exists(fd, old);

	if (rc != 0)
		return rc < 0 ? err_code(e, rc, "cannot access %s/%s", dir, old) : 0;
	if (linkat(fd, "raft.key", fd, "raft/raft.key", 0) < 0 && errno != EEXIST &&
	    errno != ENOENT)
		return err_sys(e, "cannot archive the encryption key of %s/raft", dir);
	return log_move(fd, dir, "raft", old, e);
}

int swarm_log_switch(const char *dir, struct swarm_state *s, struct err *e)
{
	auto_close int fd = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	int rc = 0;

	if (fd < 0)
		return err_sys(e, "cannot open %s", dir);
	if (s->role != ROLE_MANAGER) {
		rc = old_log_archive(fd, dir, s->old_log, e);
		if (rc == 0)
			(void)unlinkat(fd, "raft.key", 0);
	} else if ((rc = file_exists(fd, NEW_LOG)) < 0) {
		return err_code(e, rc, "cannot access %s/" NEW_LOG, dir);
	} else if (rc > 0) { /* otherwise it is already in place */
		rc = old_log_archive(fd, dir, s->old_log, e);
		if (rc == 0)
			rc = log_move(fd, dir, NEW_LOG, "raft", e);
	}
	if (rc < 0)
		return rc;
	old_logs_trim(fd, dir, s->old_log);
	free(TAKE_PTR(s->old_log));
	s->log_id = s->role == ROLE_MANAGER ? s->raft_id : 0;
	return swarm_state_update(dir, s, e);
}
