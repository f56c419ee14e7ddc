/*
 * Fuzzes layer unpacking.
 *
 * Nothing may be created outside the layer directory, and an unpacked layer must be written back as
 * the original archive.
 *
 * An input that starts with "#" describes up to three layers, lowest first, each after a "#". A
 * line has tar's digit for a member's type, its name, its content or target, and the name of an
 * extended attribute, such as "0a/b text user.c".
 *
 * Input: The files of image layers
 * Runs in: `shoal-unpack`, confined to its destination
 * Covers: runtime/image/layer/layer_extract.c runtime/image/layer/tree.c
 * Covers: runtime/image/layer/tree_file.c runtime/image/layer/tree_lookup.c
 * Covers: runtime/image/layer/tree_whiteout.c
 * Dictionary: base/tar/tar_pax.c
 * Options: -max_len=16384
 */
#include <assert.h>
#include <fcntl.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/file.h"
#include "base/fs/below.h"
#include "fuzz/tar_input.h"
#include "runtime/image/layer/blob.h"
#include "runtime/image/format/digest.h"
#include "runtime/image/layer/layer.h"

#define LAYERS_MAX 3

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* Computes the digest of the decompressed blob, or "" if the blob is corrupt. */
static void tar_digest(int dirfd, char ret[DIGEST_TEXT_LEN + 1])
{
	auto_close int fd = openat(dirfd, "blob", O_RDONLY | O_CLOEXEC);
	auto_digest *digest = digest_new();
	auto_blob *blob = NULL;
	const void *p;
	ssize_t n = -1;

	*ret = '\0';
	if (blob_open_file(fd, true, &blob, NULL) < 0)
		return;
	while ((n = blob_next(blob, &p, NULL)) > 0 && blob_position(blob) < (1u << 24))
		digest_add(digest, p, (size_t)n);
	if (n == 0)
		digest_end(digest, ret);
}

/* Returns whether the layer is valid. */
static bool try_layer(int dirfd, int layer, const char *digest, const struct strs *lowers)
{
	char diff_id[DIGEST_TEXT_LEN + 1];
	const struct ingest_blob from = {.dir = dirfd, .file = "blob", .digest = digest};
	struct layer_job job = {.blob = &from, .diff_id = diff_id, .layer_dir = layer};
	auto_close int null = open("/dev/null", O_WRONLY | O_CLOEXEC);
	struct layer_unpacked unpacked;

	tar_digest(dirfd, diff_id);
	if (layer_unpack(&job, &unpacked, NULL) < 0)
		return false;
	assert(!unpacked.whiteouts || layer_prune_whiteouts(layer, lowers, NULL) == 0);
	assert(layer_write(layer, diff_id, null, NULL) == 0);
	return true;
}

/* Unpacks a layer in a new directory below `top`. A valid one becomes the first of `lowers`. */
static void layer_add(const char *top, const struct buf *tar, struct strs *lowers)
{
	auto_free char *dir = xasprintf("%s/XXXXXX", top);
	auto_close int dirfd = mkdtemp(dir) ? open(dir, O_RDONLY | O_CLOEXEC) : -1;
	auto_close int blob = openat(dirfd, "blob", O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
	auto_close int layer = -1;
	char digest[DIGEST_TEXT_LEN + 1];
	auto_dir_names names = {0};

	if (file_write_fd(blob, buf_text(tar), tar->len) < 0 || mkdirat(dirfd, "layer", 0700) < 0)
		abort();
	layer = openat(dirfd, "layer", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	digest_of(buf_text(tar), tar->len, digest);
	if (try_layer(dirfd, layer, digest, lowers)) {
		(void)LIST_ADD(lowers);
		memmove(lowers->v + 1, lowers->v, (lowers->n - 1) * sizeof *lowers->v);
		lowers->v[0] = xasprintf("%s/layer/diff", dir);
	}
	assert(dir_names_read(dirfd, TAR_INPUT_MAX, &names) == 0);
	for (size_t i = 0; i < names.n; i++)
		assert(strcmp(names.v[i], "blob") == 0 || strcmp(names.v[i], "layer") == 0);
}

static void layer_describe(char *text, struct buf *ret)
{
	for (char *line; (line = strsep(&text, "\n"));) {
		const char *head = strsep(&line, " "), *content = str_or_empty(strsep(&line, " "));
		const struct file_xattr xattr = {line, "y", 1};
		const struct tar_member m = {.name = head + 1,
					     .type = (enum tar_type)head[0],
					     .mode = 0755,
					     .xattrs = &xattr,
					     .n_xattrs = line != NULL};

		if (*head >= TAR_FILE && *head <= TAR_FIFO)
			tar_input_add(ret, m, content);
	}
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	auto_free char *text = xstrndup((const char *)data, size);
	char top[] = "/tmp/shoal-fuzz-layer-XXXXXX", *rest = *text == '#' ? text + 1 : NULL;
	CLEANUP(strs_done) struct strs lowers = {0};
	auto_buf tar = BUF_INIT(TAR_INPUT_MAX);

	if (!mkdtemp(top))
		abort();
	if (!rest) {
		tar_input_repair(data, size, &tar);
		layer_add(top, &tar, &lowers);
	}
	for (int i = 0; rest && i < LAYERS_MAX; i++) {
		buf_reset(&tar);
		layer_describe(strsep(&rest, "#"), &tar);
		layer_add(top, &tar, &lowers);
	}
	if (dir_remove(AT_FDCWD, top, NULL) < 0)
		abort();
	return 0;
}
