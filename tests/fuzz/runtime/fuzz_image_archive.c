/*
 * Fuzzes the reader of image archives.
 *
 * Every image that is found must be complete: one layer per diff ID, each a file in the archive.
 * Reading from a file and from a pipe must give the same result.
 *
 * An input that starts with "#" describes an archive, with one "NAME CONTENT" on each line. The
 * content ">TARGET" makes a symlink. The name "@" makes a blob that is named after its digest, and
 * "@0" to "@9" in later contents stand for the digests of the first ten blobs.
 *
 * Input: The archives of `docker load`
 * Runs in: `shoal-unpack`, without privileges or files; the manifests in `shoald`, as root
 * Covers: runtime/image/archive/
 * Options: -max_len=16384
 */
#include <assert.h>
#include <fcntl.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "base/file.h"
#include "fuzz/tar_input.h"
#include "runtime/image/archive/manifest.h"
#include "runtime/image/format/digest.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void archive_describe(char *text, struct buf *ret)
{
	char digests[10][DIGEST_TEXT_LEN + 1] = {0};
	size_t blobs = 0;

	for (char *line; (line = strsep(&text, "\n"));) {
		struct tar_member m = {.name = strsep(&line, " ")};
		auto_buf content = BUF_INIT(TAR_INPUT_MAX);
		auto_free char *name = NULL;

		if (!line)
			continue;
		m.type = *line == '>' ? TAR_SYMLINK : TAR_FILE;
		for (const char *p = line + (*line == '>'); *p; p++)
			if (p[0] == '@' && p[1] >= '0' && p[1] <= '9')
				(void)buf_adds(&content, digests[*++p - '0']);
			else
				(void)buf_add(&content, p, 1);
		if (strcmp(m.name, "@") == 0 && blobs < ARRAY_LEN(digests)) {
			digest_of(buf_text(&content), content.len, digests[blobs]);
			name = xasprintf("blobs/sha256/%s", digests[blobs++] + strlen("sha256:"));
			m.name = name;
		}
		tar_input_add(ret, m, buf_text(&content));
	}
}

static size_t images_count(const struct image_archive *archive)
{
	struct archive_images images;
	struct err e = ERR_INIT;
	size_t n;

	if (archive_images_find(archive, "linux/amd64", &images, &e) < 0) {
		assert(e.msg[0]);
		return 0;
	}
	LIST_EACH (image, &images.images) {
		assert(digest_valid(image->id));
		for (size_t i = 0; i < image->config.rootfs.diff_ids.n; i++)
			assert(image->layers[i] && !image->layers[i]->link);
	}
	n = images.images.n;
	archive_images_done(&images);
	return n;
}

/* Returns the number of images, or 0 if the archive is invalid. */
static size_t archive_try(int fd)
{
	char dir[] = "/tmp/shoal-fuzz-archive-XXXXXX";
	auto_close int dirfd = mkdtemp(dir) ? open(dir, O_RDONLY | O_CLOEXEC) : -1;
	struct image_archive archive;
	size_t n = 0;

	assert(dirfd >= 0);
	if (image_archive_read(fd, dirfd, &archive, NULL) == 0) {
		n = images_count(&archive);
		image_archive_done(&archive);
	}
	if (dir_remove(AT_FDCWD, dir, NULL) < 0)
		abort();
	return n;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	auto_free char *text = xstrndup((const char *)data, size);
	auto_close int file = memfd_create("archive", MFD_CLOEXEC);
	auto_buf tar = BUF_INIT(TAR_INPUT_MAX);
	size_t images;
	int ends[2];
	bool fits;

	if (*text == '#')
		archive_describe(text + 1, &tar);
	else
		tar_input_repair(data, size, &tar);
	if (pwrite(file, buf_text(&tar), tar.len, 0) < 0 || pipe2(ends, O_CLOEXEC | O_NONBLOCK) < 0)
		abort();
	fits = write(ends[1], buf_text(&tar), tar.len) == (ssize_t)tar.len;
	close(ends[1]);
	images = archive_try(file);
	assert(!fits || archive_try(ends[0]) == images);
	close(ends[0]);
	return 0;
}
