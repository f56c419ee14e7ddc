/*
 * On-disk spool for stalled clients.
 *
 * Frames are appended to an O_TMPFILE file and read back in order. See shim_spool.h.
 */
#include "runtime/container/shim/shim_spool.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <unistd.h>

#include "base/file.h"
#include "base/limits/container.h"
#include "base/mem.h"
#include "runtime/container/shim/shim_proto.h"

#define FREE_STEP (4 << 20)

int spool_open(struct spool *s, const char *log)
{
	const char *slash = strrchr(log, '/');
	auto_free char *dir = slash ? xstrndup(log, (size_t)(slash - log + 1)) : xstrdup(".");
	int fd = open(dir, O_TMPFILE | O_RDWR | O_CLOEXEC, 0600);

	if (fd < 0)
		return -errno;
	*s = (struct spool){.fd = fd};
	return 0;
}

void spool_close(struct spool *s)
{
	fd_close_at(&s->fd);
	*s = SPOOL_INIT;
}

int spool_put(struct spool *s, uint16_t type, const void *body, size_t n)
{
	auto_buf frame = BUF_INIT(LIMIT_SHIM_FRAME + SHIM_HEADER_LEN);
	int rc = shim_put(&frame, type, 0, body, n);

	if (rc == 0)
		rc = file_write_fd(s->fd, frame.p, frame.len);
	if (rc == 0)
		s->to += (off_t)frame.len;
	return rc;
}

/* Moves one frame, including its header, to `out`. */
static int spool_take_one(struct spool *s, struct buf *out)
{
	uint8_t piece[SHIM_HEADER_LEN + LIMIT_SHIM_FRAME];
	ssize_t n = pread(s->fd, piece, sizeof piece, s->from);
	struct shim_frame f;
	long len = n < 0 ? -errno : shim_parse(piece, (size_t)n, &f);
	int rc;

	if (len <= 0)
		return len < 0 ? (int)len : -EIO;
	rc = buf_add(out, piece, (size_t)len);
	if (rc == 0)
		s->from += len;
	return rc;
}

/* Punches a hole over the consumed part, or a client that never catches up would fill the disk. */
static void free_taken(struct spool *s)
{
	if (s->from - s->freed < FREE_STEP)
		return;
	(void)fallocate(s->fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, s->freed,
			s->from - s->freed);
	s->freed = s->from;
}

int spool_take(struct spool *s, struct buf *out)
{
	int rc = 0;

	while (rc == 0 && spool_has_data(s) && out->len < LIMIT_SHIM_FRAME)
		rc = spool_take_one(s, out);
	if (s->fd >= 0 && !spool_has_data(s))
		spool_close(s);
	else
		free_taken(s);
	return rc;
}

bool spool_has_data(const struct spool *s)
{
	return s->from < s->to;
}

bool spool_is_full(const struct spool *s)
{
	return s->to - s->from >= (off_t)LIMIT_SHIM_SPOOL;
}
