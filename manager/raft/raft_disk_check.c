/*
 * Distinguishes a torn write from corruption when the log is loaded.
 *
 * raft_uv truncates an open segment at the first batch that it cannot read, and falls back to an
 * older snapshot if it cannot read the newest. That is safe only for a write that a crash
 * interrupted, because such a write was never acknowledged.
 *
 * raft_uv issues one write at a time, in whole blocks, into a zero-filled file, and disks write
 * whole sectors. A torn batch therefore has a sector in which all of its bytes are zero, and no
 * later segment has data. An intact batch has non-zero bytes in every sector, because entries are
 * encrypted.
 */
#include <dirent.h>
#include <fcntl.h>
#include <isa-l/crc.h>
#include <stdio.h>
#include <string.h>

#include "base/file.h"
#include "base/frame.h"
#include "base/mem.h"
#include "manager/raft/raft_disk_impl.h"

#define FORMAT 1
#define SECTOR 512
#define BATCH_HEAD 16 /* two checksums and the entry count */
#define ENTRY_HEAD 16 /* term, type, length */
#define SEGMENT_BYTES (64u << 20)

uint32_t disk_crc(const void *p, size_t n, uint32_t crc)
{
	return ~crc32_ieee(~crc, p, n); /* ISA-L inverts both values, and raft_uv neither */
}

static bool check_is_zero(const uint8_t *p, size_t n)
{
	return n == 0 || (p[0] == 0 && memcmp(p, p + 1, n - 1) == 0);
}

/* The contents of an open segment. `at` is the offset of the current batch. */
struct segment {
	const uint8_t *p;
	size_t len, at;
};

/* Returns whether the part of [from, to) that lies in some sector is all zeros. */
static bool lacks_sector(const struct segment *s, size_t from, size_t to)
{
	while (from < to && from < s->len) {
		size_t end = MIN_OF(MIN_OF(from / SECTOR * SECTOR + SECTOR, to), s->len);

		if (check_is_zero(s->p + from, end - from))
			return true;
		from = end;
	}
	return false;
}

/* Returns the offset of the entry data in a batch of `n` entries, or 0 if they cannot fit. */
static size_t data_at(const struct segment *s, uint64_t n)
{
	size_t left = s->len - s->at;

	if (left < BATCH_HEAD || n == 0 || n > (left - BATCH_HEAD) / ENTRY_HEAD)
		return 0;
	return s->at + BATCH_HEAD + n * ENTRY_HEAD;
}

static bool head_is_whole(const struct segment *s, uint64_t n)
{
	size_t end = data_at(s, n);
	uint8_t count[8];
	uint32_t crc;

	if (end == 0)
		return false;
	le64_put(count, n);
	if (memcmp(count, s->p + s->at + 8, sizeof(count)) == 0)
		return disk_crc(s->p + s->at + 8, end - s->at - 8, 0) == le32_get(s->p + s->at);
	{
		auto_free uint8_t *copy = xmemdup(s->p + s->at + 8, end - s->at - 8);

		memcpy(copy, count, sizeof(count));
		crc = disk_crc(copy, end - s->at - 8, 0);
	}
	return crc == le32_get(s->p + s->at);
}

/*
 * Returns the end offset of the batch, or 0 if it overruns the segment. The header must be valid.
 */
static size_t batch_end(const struct segment *s)
{
	uint64_t n = le64_get(s->p + s->at + 8);
	size_t end = data_at(s, n);

	for (uint64_t i = 0; i < n; i++) {
		size_t len = le32_get(s->p + s->at + BATCH_HEAD + i * ENTRY_HEAD + 12);

		if (len > s->len - end)
			return 0;
		end += len;
	}
	return end;
}

/* Returns whether an unreadable batch is unreadable because part of it was never written. */
static bool is_torn(const struct segment *s)
{
	uint64_t n;
	size_t end;

	if (lacks_sector(s, s->at, s->at + BATCH_HEAD + ENTRY_HEAD))
		return true;
	n = le64_get(s->p + s->at + 8);
	if (head_is_whole(s, n)) {
		end = batch_end(s);
		return end > 0 && lacks_sector(s, data_at(s, n), end);
	}
	/*
	 * Rule out a flipped bit in the entry count: it could extend the header into unwritten
	 * space.
	 */
	for (unsigned bit = 0; bit < 64; bit++) {
		if (head_is_whole(s, n ^ 1ull << bit))
			return false;
	}
	end = data_at(s, n);
	return end > 0 && lacks_sector(s, s->at, end);
}

/* Advances to the first unreadable batch. Returns false if every batch is readable. */
static bool find_unreadable(struct segment *s)
{
	while (s->at < s->len && !check_is_zero(s->p + s->at, s->len - s->at)) {
		size_t begin, end;

		if (s->len - s->at < BATCH_HEAD + ENTRY_HEAD ||
		    !head_is_whole(s, le64_get(s->p + s->at + 8)))
			return true;
		begin = data_at(s, le64_get(s->p + s->at + 8));
		end = batch_end(s);
		if (end == 0 ||
		    disk_crc(s->p + begin, end - begin, 0) != le32_get(s->p + s->at + 4))
			return true;
		s->at = end;
	}
	return false;
}

struct open_file {
	unsigned long long counter;
	char name[NAME_MAX + 1];
};

static int by_counter(const void *pa, const void *pb)
{
	const struct open_file *a = pa, *b = pb;

	return (a->counter > b->counter) - (a->counter < b->counter);
}

static size_t open_files(DIR *dir, struct open_file **ret)
{
	struct dirent *entry;
	size_t n = 0;

	while ((entry = readdir(dir))) {
		struct open_file f;
		int end = 0;

		if (sscanf(entry->d_name, "open-%llu%n", &f.counter, &end) != 1 ||
		    entry->d_name[end])
			continue;
		(void)snprintf(f.name, sizeof(f.name), "%s", entry->d_name);
		*ret = xreallocarray(*ret, n + 1, sizeof(**ret));
		(*ret)[n++] = f;
	}
	if (n > 0)
		qsort(*ret, n, sizeof(**ret), by_counter);
	return n;
}

enum found { FOUND_NOTHING, FOUND_WHOLE, FOUND_TORN, FOUND_DAMAGE };

static enum found segment_inspect(int dirfd, const char *name, size_t *ret_at)
{
	auto_buf bytes = BUF_INIT(SEGMENT_BYTES);
	struct segment s = {.at = sizeof(uint64_t)};

	if (file_read_at(dirfd, name, &bytes) < 0)
		return FOUND_WHOLE; /* raft_uv will report the error */
	s.p = (const uint8_t *)bytes.p;
	s.len = bytes.len;
	if (check_is_zero(s.p, s.len))
		return FOUND_NOTHING;
	if (s.len < sizeof(uint64_t) || le64_get(s.p) != FORMAT)
		return FOUND_WHOLE; /* raft_uv will reject the format */
	if (!find_unreadable(&s))
		return FOUND_WHOLE;
	*ret_at = s.at;
	return is_torn(&s) ? FOUND_TORN : FOUND_DAMAGE;
}

bool disk_check_open(const struct raft_disk *d, char *why, size_t size)
{
	struct open_file *files = NULL;
	DIR *dir = opendir(d->dir);
	const char *torn = NULL, *damaged = NULL;
	size_t n = dir ? open_files(dir, &files) : 0, at = 0;

	for (size_t i = 0; i < n && !damaged; i++) {
		enum found found = segment_inspect(dirfd(dir), files[i].name, &at);

		if (found == FOUND_DAMAGE)
			damaged = files[i].name;
		else if (torn && found != FOUND_NOTHING)
			damaged = torn;
		else if (found == FOUND_TORN)
			torn = files[i].name;
	}
	if (damaged)
		(void)snprintf(why, size,
			       "%s/%s is damaged: the entries from byte %zu on were fully written "
			       "but can no longer be read",
			       d->dir, damaged, at);
	free(files);
	if (dir)
		(void)closedir(dir);
	return !damaged;
}

/* Returns the index of the newest snapshot that has both its data and its .meta file, or 0. */
static uint64_t newest_snapshot(const struct raft_disk *d, char name[static NAME_MAX + 1])
{
	DIR *dir = opendir(d->dir);
	unsigned long long term, index, time, last_term = 0, last_index = 0;
	struct dirent *entry;

	while (dir && (entry = readdir(dir))) {
		char meta[NAME_MAX + 16];
		int end = 0;

		if (sscanf(entry->d_name, "snapshot-%llu-%llu-%llu%n", &term, &index, &time,
			   &end) != 3 ||
		    entry->d_name[end] || term < last_term ||
		    (term == last_term && index <= last_index))
			continue;
		(void)snprintf(meta, sizeof(meta), "%s.meta", entry->d_name);
		if (faccessat(dirfd(dir), meta, F_OK, 0) < 0)
			continue;
		last_term = term;
		last_index = index;
		(void)snprintf(name, NAME_MAX + 1, "%s", entry->d_name);
	}
	if (dir)
		(void)closedir(dir);
	return last_index;
}

bool disk_check_snapshot(const struct raft_disk *d, uint64_t loaded, uint64_t last, char *why,
			 size_t size)
{
	char name[NAME_MAX + 1] = "";
	uint64_t newest = newest_snapshot(d, name);

	if (newest <= loaded || newest <= last)
		return true;
	(void)snprintf(why, size,
		       "%s/%s is damaged, and its state cannot be rebuilt from an older snapshot "
		       "and the log",
		       d->dir, name);
	return false;
}
