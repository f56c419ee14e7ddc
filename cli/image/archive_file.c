/*
 * Writing an archive to a file or to standard output. See archive_file.h.
 */
#include "cli/image/archive_file.h"

#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>

#include "base/mem.h"

int archive_file_open(struct archive_file *o, const char *path, struct err *e)
{
	struct stat st;

	*o = (struct archive_file){.path = path, .fd = -1};
	if (!o->path && isatty(STDOUT_FILENO))
		return err_set(e, -EINVAL,
			       "cowardly refusing to save to a terminal. Use the -o flag or "
			       "redirect");
	if (!o->path) {
		o->fd = dup(STDOUT_FILENO);
	} else if (stat(o->path, &st) == 0 && !S_ISREG(st.st_mode)) {
		o->fd = open(o->path, O_WRONLY | O_CLOEXEC);
	} else {
		o->part = xasprintf("%s.part-%d", o->path, (int)getpid());
		o->fd = open(o->part, O_WRONLY | O_CREAT | O_EXCL | O_NOFOLLOW | O_CLOEXEC, 0600);
	}
	return o->fd < 0 ? err_sys(e, "cannot write %s", o->path ? o->path : "standard output") : 0;
}

int archive_file_close(struct archive_file *o, int rc, struct err *e)
{
	if (o->fd >= 0 && close(o->fd) < 0 && rc == 0)
		rc = err_sys(e, "cannot write %s", o->path ? o->path : "standard output");
	if (o->part && rc == 0 && rename(o->part, o->path) < 0)
		rc = err_sys(e, "cannot create %s", o->path);
	if (o->part && o->fd >= 0 && rc < 0)
		(void)unlink(o->part);
	free(o->part);
	return rc;
}
