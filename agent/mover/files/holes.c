/*
 * Turns runs of zeros into holes. See holes.h.
 */
#include "agent/mover/files/holes.h"

#include <fcntl.h>
#include <string.h>
#include <sys/xattr.h>

#include "agent/mover/files/changes.h"
#include "base/fs/xattrs.h"

#define BLOCK (64 << 10) /* smaller holes would only fragment a database's files */

struct punching {
	int root;
	struct cancel *cancel;
	char block[BLOCK];
};

static int file_punch(void *arg, const struct scanned_file *f, struct err *e)
{
	const struct timespec times[] = {f->st.st_atim, f->st.st_mtim};
	struct punching *p = arg;
	auto_close int fd = -1;
	off_t zeros = 0; /* where the current run began */
	ssize_t n = BLOCK;

	/* A change would remove the file's capabilities. */
	if (!S_ISREG(f->st.st_mode) || f->st.st_size < BLOCK ||
	    fgetxattr(f->fd, XATTR_CAPABILITY, NULL, 0) >= 0)
		return 0;
	for (off_t at = 0; n > 0; at += n) {
		n = pread(f->fd, p->block, BLOCK, at);
		if (n < 0 || cancel_check(p->cancel, e) < 0)
			return n < 0 ? err_sys(e, "cannot read %s", f->path) : e->code;
		if (n > 0 && !*p->block && memcmp(p->block, p->block + 1, (size_t)n - 1) == 0)
			continue;
		if (at > zeros && fd < 0 && (fd = open_below(p->root, f->path, O_WRONLY)) < 0)
			return err_code(e, fd, "cannot open %s", f->path);
		if (at > zeros &&
		    fallocate(fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, zeros, at - zeros) <
			    0 &&
		    errno != EOPNOTSUPP)
			return err_sys(e, "cannot restore the holes of %s", f->path);
		zeros = at + n;
	}
	return fd >= 0 && futimens(fd, times) < 0
		       ? err_sys(e, "cannot set the times of %s", f->path)
		       : 0;
}

int holes_punch(const char *dir, const struct strmap *volumes, struct cancel *cancel, struct err *e)
{
	auto_close int root = open(dir, O_PATH | O_DIRECTORY | O_CLOEXEC);
	auto_free struct punching *p = xmalloc(sizeof *p);
	CLEANUP(scan_state_done) struct scan_state none = {0};
	const struct scan scan = {.dir = dir,
				  .volumes = volumes,
				  .mode = SCAN_IDLE,
				  .cancel = cancel,
				  .visit = file_punch,
				  .arg = p};

	p->root = root;
	p->cancel = cancel;
	return changes_scan(&none, &scan, e);
}
