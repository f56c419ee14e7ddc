/*
 * `shoal-log compress`: compressing a rotated log file.
 */
#include <string.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <zlib.h>

#include "base/file.h"
#include "base/mem.h"
#include "runtime/container/shim/log_helper.h"
#include "runtime/logging/commands.h"
#include "runtime/logging/privileges.h"

#define CHUNK (128u << 10)
#define GZIP_WINDOW (MAX_WBITS + 16)
#define MEMORY_LEVEL 8
#define LOWEST_PRIORITY 19

static int compress_copy(z_stream *z)
{
	static unsigned char in[CHUNK], out[CHUNK];
	ssize_t n;

	do {
		n = read(STDIN_FILENO, in, sizeof in);
		if (n < 0)
			return -errno;
		z->next_in = in;
		z->avail_in = (unsigned int)n;
		do {
			z->next_out = out;
			z->avail_out = sizeof out;
			(void)deflate(z, n ? Z_NO_FLUSH : Z_FINISH);
			if (file_write_fd(STDOUT_FILENO, out, sizeof out - z->avail_out) < 0)
				return -EIO;
		} while (z->avail_out == 0);
	} while (n);
	/* The shim removes the original next. */
	return fsync(STDOUT_FILENO) < 0 ? -errno : 0;
}

int log_compress_main(void)
{
	struct log_gzip_origin origin = {.id = {'S', 'i'}, .len = {sizeof origin.inode, 0}};
	gz_header header = {.extra = (Bytef *)&origin, .extra_len = sizeof origin};
	z_stream z = {0};
	struct stat st;
	int rc;

	(void)setpriority(PRIO_PROCESS, 0, LOWEST_PRIORITY);
	if (log_privileges_drop(NULL) < 0)
		return 1;
	if (fstat(STDIN_FILENO, &st) < 0 || deflateInit2(&z, Z_BEST_SPEED, Z_DEFLATED, GZIP_WINDOW,
							 MEMORY_LEVEL, Z_DEFAULT_STRATEGY) != Z_OK)
		return 1;
	memcpy(origin.inode, &(uint64_t){st.st_ino}, sizeof origin.inode);
	rc = deflateSetHeader(&z, &header) == Z_OK ? compress_copy(&z) : -EINVAL;
	(void)deflateEnd(&z);
	return rc < 0;
}
