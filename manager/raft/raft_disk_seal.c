/*
 * Encryption of log entries and snapshots.
 *
 * An entry is one encrypted record. Its index, term and type are the associated data, so it cannot
 * be moved to another position. A snapshot is a u64 magic number, the u64 plaintext length, and one
 * record per MiB. Each of those is bound to the snapshot's length, index and term and to its own
 * position.
 */
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "base/frame.h"
#include "base/limits/swarm/raft.h"
#include "base/mem.h"
#include "manager/raft/raft_disk_impl.h"
#include "manager/raft/raft_msg.h"

#define SNAPSHOT_MAGIC 0x3170616e536c6853ull /* "ShlSnap1" */
#define SNAPSHOT_HEADER 16
#define SNAPSHOT_PIECE (1u << 20)
#define AD_LEN 32

static void entry_ad(const struct raft_entry *entry, raft_index index, uint8_t ret[AD_LEN])
{
	memcpy(ret, "entry\0\0\0", 8);
	le64_put(ret + 8, index);
	le64_put(ret + 16, entry->term);
	le64_put(ret + 24, (uint64_t)entry->type);
}

int disk_seal_entry(struct sealer *s, const struct raft_entry *entry, raft_index index,
		    uint8_t *ret)
{
	uint8_t ad[AD_LEN];

	entry_ad(entry, index, ad);
	return seal_record(s, ad, sizeof(ad), entry->buf.base, entry->buf.len, ret);
}

/* raft_uv writes the bootstrap entry itself, unencrypted. It holds only member IDs. */
static bool is_first(const struct raft_entry *entry, raft_index index)
{
	return index == 1 && entry->term == 1 && entry->type == RAFT_CHANGE &&
	       raft_msg_check_configuration(entry->buf.base, entry->buf.len) == 0;
}

int disk_open_entry(struct sealer *s, struct raft_entry *entry, raft_index index)
{
	uint8_t *encrypted = entry->buf.base;
	uint8_t ad[AD_LEN];

	if (is_first(entry, index))
		return 0;
	if (entry->buf.len < SEAL_OVERHEAD)
		return -EBADMSG;
	entry_ad(entry, index, ad);
	if (seal_open(s, ad, sizeof(ad), encrypted, entry->buf.len, encrypted + SEAL_HEADER) < 0)
		return -EBADMSG;
	entry->buf.base = encrypted + SEAL_HEADER;
	entry->buf.len -= SEAL_OVERHEAD;
	if (entry->type == RAFT_CHANGE)
		return raft_msg_check_configuration(entry->buf.base, entry->buf.len);
	return 0;
}

static size_t pieces(size_t plain)
{
	return (plain + SNAPSHOT_PIECE - 1) / SNAPSHOT_PIECE;
}

size_t disk_snapshot_sealed_len(size_t plain)
{
	return SNAPSHOT_HEADER + plain + pieces(plain) * SEAL_OVERHEAD;
}

static void piece_ad(const struct raft_snapshot *snapshot, size_t plain, size_t piece,
		     uint8_t ret[AD_LEN])
{
	le64_put(ret, plain);
	le64_put(ret + 8, snapshot->index);
	le64_put(ret + 16, snapshot->term);
	le64_put(ret + 24, piece);
}

/* Zeroes an encrypted piece's plaintext and releases its pages, to avoid holding two copies. */
static void piece_spend(uint8_t *p, size_t n)
{
	size_t page = (size_t)sysconf(_SC_PAGESIZE);
	uintptr_t from = ((uintptr_t)p + page - 1) / page * page,
		  to = ((uintptr_t)p + n) / page * page;

	explicit_bzero(p, n);
	if (from < to)
		(void)madvise((void *)from, to - from, MADV_DONTNEED);
}

int disk_seal_snapshot(struct sealer *s, const struct raft_snapshot *snapshot, uint8_t *ret)
{
	uint8_t *plain = snapshot->bufs[0].base;
	size_t len = snapshot->bufs[0].len;
	uint8_t ad[AD_LEN];

	le64_put(ret, SNAPSHOT_MAGIC);
	le64_put(ret + 8, len);
	ret += SNAPSHOT_HEADER;
	for (size_t i = 0; i < pieces(len); i++) {
		size_t at = i * SNAPSHOT_PIECE;
		size_t n = MIN_OF(len - at, (size_t)SNAPSHOT_PIECE);
		int rc;

		piece_ad(snapshot, len, i, ad);
		rc = seal_record(s, ad, sizeof(ad), plain + at, n, ret);
		if (rc < 0)
			return rc;
		piece_spend(plain + at, n);
		ret += n + SEAL_OVERHEAD;
	}
	return 0;
}

/* Each piece is decrypted in place, then moved down over data that has already been consumed. */
int disk_open_snapshot(struct sealer *s, struct raft_snapshot *snapshot)
{
	struct raft_buffer *buf = &snapshot->bufs[0];
	uint8_t *plain = buf->base, *sealed = plain + SNAPSHOT_HEADER, ad[AD_LEN];
	size_t len;

	if (snapshot->n_bufs != 1 || buf->len < SNAPSHOT_HEADER ||
	    le64_get(buf->base) != SNAPSHOT_MAGIC)
		return -EBADMSG;
	len = le64_get(plain + 8);
	if (len == 0 || len > LIMIT_SNAPSHOT || disk_snapshot_sealed_len(len) != buf->len)
		return -EBADMSG;
	for (size_t i = 0; i < pieces(len); i++) {
		size_t at = i * SNAPSHOT_PIECE;
		size_t n = MIN_OF(len - at, (size_t)SNAPSHOT_PIECE);

		piece_ad(snapshot, len, i, ad);
		if (seal_open(s, ad, sizeof(ad), sealed, n + SEAL_OVERHEAD, sealed + SEAL_HEADER) <
		    0)
			return -EBADMSG;
		memmove(plain + at, sealed + SEAL_HEADER, n);
		sealed += n + SEAL_OVERHEAD;
	}
	buf->len = len;
	return 0;
}
