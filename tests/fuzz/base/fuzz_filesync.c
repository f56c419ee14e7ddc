/*
 * Fuzzes the receiver of the file sync protocol.
 *
 * The input is a series of packets, each after a byte with its length. The length 255 starts
 * another transfer into the same directory. Nothing may appear outside that directory, and after a
 * complete transfer the index must agree with the disk.
 *
 * Input: A build context that a BuildKit client sends
 * Runs in: `shoald`, as root
 * Covers: base/filesync/listing.c base/filesync/receive.c
 * Covers: base/filesync/packet.c:sync_mode_from_wire,sync_packet_receive
 */
#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>

#include "base/crypt/crypto.h"
#include "base/file.h"
#include "base/filesync/index_impl.h"
#include "base/fs/below.h"
#include "base/limits/build/source.h"
#include "unit/base/filesync_rig.h"

#define NEXT_TRANSFER 255
#define TRANSFERS_MAX 8 /* Each takes milliseconds to connect. */
#define BYTES_MAX (1u << 20)

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static int replay(struct grpc_call *call, void *arg, struct err *e)
{
	const struct bytes *in = arg;
	int rc = 0;

	for (size_t at = 0; rc == 0 && at < in->n; at += 1u + in->p[at])
		rc = grpc_send_raw(call, in->p + at + 1, MIN_OF(in->p[at], in->n - at - 1), e);
	/* The call must stay open for the requests. Any packet that is still expected fails. */
	if (rc == 0)
		rc = sync_packet_send(call, SYNC_FIN, 0, e);
	while (rc >= 0) {
		auto_sync_packet p = {0};

		rc = sync_packet_receive(call, &p, e);
		if (p.type == SYNC_FIN)
			return 0;
	}
	return rc;
}

static void check_copy(int files, const struct sync_list *list)
{
	for (size_t i = 0; i < list->n; i++) {
		const struct sync_entry *entry = sync_list_at(list, i);
		auto_buf content = BUF_INIT(BYTES_MAX);
		uint8_t digest[SHA256_LEN];
		struct stat st;

		if (fstatat(files, entry->path, &st, AT_SYMLINK_NOFOLLOW) < 0) {
			assert(errno == EACCES);
			continue;
		}
		assert((st.st_mode & S_IFMT) == (entry->mode & S_IFMT));
		if (!S_ISREG(st.st_mode) || file_read_at(files, entry->path, &content) < 0)
			continue;
		crypto_sha256(buf_text(&content), content.len, digest);
		assert(memcmp(digest, entry->digest, sizeof digest) == 0);
	}
}

static void transfer(int top, int files, struct bytes packets)
{
	const struct filesync_target target = {files, filesync_index_open(top),
					       .max_bytes = BYTES_MAX};
	struct rig_sender sender = {.script = replay, .arg = &packets};
	auto_close int again = open_below_mounts(top, "", O_RDONLY);
	auto_dir_names names = {0};
	struct err e = ERR_INIT;

	if (rig_transfer(&sender, NULL, &target, &e) == 0)
		check_copy(files, &target.index->list);
	filesync_index_free(target.index);
	(void)dir_names_read(again, LIMIT_SYNC_LIST, &names);
	for (size_t i = 0; i < names.n; i++)
		assert(strcmp(names.v[i], "files") == 0 || strncmp(names.v[i], "index", 5) == 0);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	char path[] = "/tmp/shoal-fuzz-XXXXXX";
	auto_close int top = mkdtemp(path) ? open(path, O_RDONLY | O_CLOEXEC) : -1;
	auto_close int files =
		mkdirat(top, "files", 0700) == 0 ? open_below_mounts(top, "files", O_RDONLY) : -1;

	assert(files >= 0);
	for (size_t start = 0, end = 0, n = 0; start < size && n < TRANSFERS_MAX;
	     start = ++end, n++) {
		while (end < size && data[end] != NEXT_TRANSFER)
			end = MIN_OF(size, end + 1 + data[end]);
		transfer(top, files, (struct bytes){(uint8_t *)data + start, end - start});
	}
	(void)dir_remove(AT_FDCWD, path, NULL);
	return 0;
}
