/*
 * Fuzzes the readers of a manager's directory.
 *
 * The input is a series of files, each with its name in the first line. Mutations cannot encrypt,
 * so decryption is replaced: a record is its own plaintext, and is authentic if its first byte
 * is 1.
 *
 * Input: A manager's Raft log, snapshots and data key on disk
 * Runs in: `shoald`, as root
 * Covers: manager/raft/raft_disk_read.c manager/raft/raft_disk_check.c
 * Covers: manager/raft/raft_disk_seal.c:disk_open_* manager/raft/raft_disk_term.c:*_check
 * Covers: base/crypt/seal_key.c:*_parse,*_decode,*_read,seal_key_load,seal_unwrap
 */
#include "fuzz/input.h"
#include "manager/raft/raft_disk_impl.h"
#include "manager/raft/raft_disk_read.h"

#define FILES_MAX 8

__typeof__(seal_open) __wrap_seal_open;

int __wrap_seal_open(struct sealer *s, const void *ad, size_t ad_len, const void *encrypted,
		     size_t n, uint8_t *ret)
{
	const uint8_t *record = encrypted;

	if (n < SEAL_OVERHEAD || record[0] != 1)
		return -EBADMSG;
	memmove(ret, record + SEAL_HEADER, n - SEAL_OVERHEAD);
	return 0;
}

/* The buffer is as large as the input, so no byte may be delivered twice. */
static int state_collect(void *arg, const void *p, size_t n, struct err *e)
{
	assert(buf_add(arg, p, n) == 0);
	return 0;
}

static void log_try(struct fuzz_dir *dir, struct seal_key *key, size_t size)
{
	auto_buf state = BUF_INIT(size + 1);
	const struct raft_disk_reader reader = {&state, state_collect, state_collect};
	const struct raft_disk disk = {.dir = dir->path};
	struct raft_disk_found found;
	char why[ERR_MSG_MAX] = "";
	struct err e = ERR_INIT;

	if (fuzz_accepted(raft_disk_read(dir->path, key, &reader, &found, &e), &e))
		assert(found.last && found.last >= found.snapshot);
	assert(disk_check_open(&disk, why, sizeof why) || *why);
	assert(disk_check_snapshot(&disk, found.snapshot, found.last, why, sizeof why) || *why);
	assert(disk_term_check(&disk, 2, 1, why, sizeof why) || *why);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	static const uint8_t unlock[SEAL_KEY_LEN];
	struct fuzz_input in = {(const char *)data, size};
	auto_fuzz_dir dir = fuzz_dir_create();
	struct seal_key *key = NULL;
	struct err e = ERR_INIT;

	for (int i = 0; i < FILES_MAX && in.n; i++) {
		auto_free char *name = fuzz_line(&in);
		const struct fuzz_input file = fuzz_until(&in, "\n--\n");

		if (*name && *name != '.' && !strchr(name, '/') && strlen(name) <= NAME_MAX)
			fuzz_dir_write(&dir, name, file.p, file.n);
	}
	if (!fuzz_accepted(seal_key_load(dir.fd, "key", size % 8 ? unlock : NULL, &key, &e), &e))
		key = seal_key_from(unlock);
	log_try(&dir, key, size);
	seal_key_unref(key);
	return 0;
}
