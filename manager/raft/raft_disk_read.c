/*
 * Parser for raft_uv's files; see raft_disk_read.h.
 *
 * The directory holds closed segments (FIRST-LAST), open segments (open-COUNTER), which continue
 * from the preceding segment, and snapshots (snapshot-TERM-INDEX-TIME). A segment is a format
 * number followed by batches. A batch is two checksums, an entry count, a 16-byte header per entry,
 * and the entry data. The checksums are ignored, because decryption authenticates each entry and
 * its index.
 */
#include "manager/raft/raft_disk_read.h"

#include <dirent.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>

#include "base/file.h"
#include "base/frame.h"
#include "base/fs/lookup.h"
#include "base/limits/swarm/raft.h"
#include "base/mem.h"
#include "base/table/table.h"
#include "manager/raft/raft_disk_impl.h"
#include "manager/raft/raft_heap.h"
#include "manager/raft/raft_impl.h"

#define SEGMENT_FORMAT 1
#define BATCH_HEAD 16             /* two checksums and the entry count */
#define SEGMENT_BYTES (64u << 20) /* eight times raft_uv's segment size */
#define NAME_BYTES 96

struct file {
	char name[NAME_BYTES];
	bool open;
	/* An index range. For a snapshot, its term and index; for an open segment, its counter. */
	uint64_t first, last;
};

struct scan {
	int fd;
	const char *dir;
	struct sealer *sealer;
	const struct raft_disk_reader *reader;
	struct raft_disk_found *found;
	LIST_OF(struct file) segments;
	LIST_OF(struct file) snapshots;
	uint64_t next;      /* index of the next entry in the files */
	struct err skipped; /* why the newest snapshot is unreadable */
	struct err failure; /* an error that says nothing about the log */
};

/* Listing the files */

static void name_take(struct scan *s, const char *name)
{
	unsigned long long a, b, c;
	size_t len = strlen(name);
	int end = 0;
	struct file f = {0};

	if (len >= sizeof f.name)
		return;
	memcpy(f.name, name, len + 1);
	if (sscanf(name, "snapshot-%llu-%llu-%llu%n", &a, &b, &c, &end) == 3 &&
	    (size_t)end == len) {
		f.first = a;
		f.last = b;
		*LIST_ADD(&s->snapshots) = f;
	} else if (sscanf(name, "open-%llu%n", &a, &end) == 1 && (size_t)end == len) {
		f.open = true;
		f.first = a;
		*LIST_ADD(&s->segments) = f;
	} else if (sscanf(name, "%llu-%llu%n", &a, &b, &end) == 2 && (size_t)end == len) {
		f.first = a;
		f.last = b;
		*LIST_ADD(&s->segments) = f;
	}
}

/* Sorts closed segments before open ones, and snapshots from oldest to newest, as raft_uv does. */
static int file_compare(const void *pa, const void *pb)
{
	const struct file *a = pa, *b = pb;

	if (a->open != b->open)
		return a->open ? 1 : -1;
	if (a->first != b->first)
		return a->first < b->first ? -1 : 1;
	return (a->last > b->last) - (a->last < b->last);
}

static int files_list(struct scan *s, struct err *e)
{
	DIR *d = opendir(s->dir);
	const struct dirent *entry;
	int rc;

	if (!d)
		return err_sys(e, "cannot read the raft log in %s", s->dir);
	while ((entry = dir_next(d, &rc)))
		name_take(s, entry->d_name);
	(void)closedir(d);
	if (rc < 0)
		return err_code(e, rc, "cannot read the raft log in %s", s->dir);
	if (s->segments.n)
		qsort(s->segments.v, s->segments.n, sizeof *s->segments.v, file_compare);
	if (s->snapshots.n)
		qsort(s->snapshots.v, s->snapshots.n, sizeof *s->snapshots.v, file_compare);
	if (s->segments.n == 0 && s->snapshots.n == 0)
		return err_set(e, -ENOENT, "there is no raft log in %s", s->dir);
	return 0;
}

/* Records only the first damage, because reading stops there. */
__attribute__((format(printf, 2, 3))) static void damage(struct scan *s, const char *fmt, ...)
{
	struct err *e = &s->found->damage;
	va_list args;

	if (e->code)
		return;
	e->code = -EBADMSG;
	va_start(args, fmt);
	(void)vsnprintf(e->msg, sizeof e->msg, fmt, args);
	va_end(args);
}

static int log_file_read(struct scan *s, const struct file *f, struct buf *ret)
{
	int rc = file_read_at(s->fd, f->name, ret);

	if (rc < 0 && !raft_disk_error_is_damage(rc))
		(void)err_code(&s->failure, rc, "cannot read %s/%s", s->dir, f->name);
	return rc;
}

/* Snapshots */

static int snapshot_give(struct scan *s, const struct raft_buffer *plain, struct err *e)
{
	const uint8_t *head = plain->base;
	size_t pad;

	if (plain->len < SNAPSHOT_HEAD_LEN || head[0] != SNAPSHOT_VERSION)
		return err_set(e, -EBADMSG, "its format is not supported by this version");
	pad = head[SNAPSHOT_HEAD_PAD];
	if (pad > 7 || pad > plain->len - SNAPSHOT_HEAD_LEN)
		return err_set(e, -EBADMSG, "its padding is invalid");
	return s->reader->snapshot(s->reader->arg, head + SNAPSHOT_HEAD_LEN,
				   plain->len - SNAPSHOT_HEAD_LEN - pad, e);
}

static int snapshot_read(struct scan *s, const struct file *f, struct err *e)
{
	auto_buf bytes = BUF_INIT(2ul * LIMIT_SNAPSHOT);
	struct raft_buffer b;
	struct raft_snapshot snapshot = {
		.term = f->first, .index = f->last, .bufs = &b, .n_bufs = 1};
	int rc = log_file_read(s, f, &bytes);

	if (rc < 0)
		return err_code(e, rc, "it cannot be read");
	b.len = bytes.len;
	b.base = raft_malloc(MAX_OF(b.len, (size_t)1));
	memcpy(b.base, buf_text(&bytes), b.len);
	buf_done(&bytes);
	if (disk_open_snapshot(s->sealer, &snapshot) < 0)
		rc = err_set(e, -EBADMSG, "it is damaged, or is encrypted with another key");
	else
		rc = snapshot_give(s, &b, e);
	raft_free(b.base);
	return rc;
}

/* Reads the newest readable snapshot. */
static void snapshots_read(struct scan *s)
{
	for (size_t i = s->snapshots.n; i-- > 0;) {
		const struct file *f = &s->snapshots.v[i];
		struct err e = ERR_INIT;

		if (snapshot_read(s, f, &e) == 0) {
			s->found->snapshot = s->found->last = f->last;
			s->found->last_term = f->first;
			return;
		}
		if (!s->skipped.code)
			(void)err_set(&s->skipped, e.code, "%s/%s: %s", s->dir, f->name, e.msg);
	}
}

/* Entries */

static int entry_give(struct scan *s, const struct raft_entry *entry, struct err *e)
{
	const uint8_t *head = entry->buf.base;

	if (entry->type != RAFT_COMMAND)
		return 0;
	if (entry->buf.len < ENVELOPE_LEN || head[0] != ENVELOPE_VERSION ||
	    le32_get(head + 4) > entry->buf.len - ENVELOPE_LEN)
		return err_set(e, -EBADMSG, "it was written by another version of shoald");
	if (head[1] != ENVELOPE_BATCH)
		return 0;
	return s->reader->batch(s->reader->arg, head + ENVELOPE_LEN, le32_get(head + 4), e);
}

/* Processes the next entry. Returns false if reading must stop. */
static bool entry_take(struct scan *s, const char *name, struct raft_entry *entry)
{
	uint64_t index = s->next++;
	struct err e = ERR_INIT;

	if (index <= s->found->snapshot)
		return true;
	if (disk_open_entry(s->sealer, entry, index) < 0)
		(void)err_set(&e, -EBADMSG, "it is damaged, or is encrypted with another key");
	else
		(void)entry_give(s, entry, &e);
	if (e.code) {
		damage(s, "cannot read the log from entry %llu on (%s/%s): %s",
		       (unsigned long long)index, s->dir, name, e.msg);
		return false;
	}
	s->found->last = index;
	s->found->last_term = entry->term;
	return true;
}

/* Preallocated space that has not been written yet is all zeros. */
static bool read_is_zero(const uint8_t *p, const uint8_t *end)
{
	while (p < end && *p == 0)
		p++;
	return p == end;
}

/* Processes one batch. Returns its size in bytes, or 0 if it is invalid. */
static size_t batch_take(struct scan *s, const char *name, uint8_t *p, size_t left)
{
	uint64_t n = left < BATCH_HEAD ? 0 : le64_get(p + 8);
	uint8_t *head = p + BATCH_HEAD, *data;

	if (n == 0 || n > (left - BATCH_HEAD) / 16)
		return 0;
	data = head + 16 * n;
	for (uint64_t i = 0; i < n; i++, head += 16) {
		struct raft_entry entry = {.term = le64_get(head), .type = head[8]};

		entry.buf = (struct raft_buffer){.base = data, .len = le32_get(head + 12)};
		if (entry.buf.len > left - (size_t)(data - p))
			return 0;
		data += entry.buf.len;
		if (!entry_take(s, name, &entry))
			return 0;
	}
	return (size_t)(data - p);
}

static bool segment_read(struct scan *s, const struct file *f)
{
	auto_buf bytes = BUF_SECRET(SEGMENT_BYTES);
	int rc = log_file_read(s, f, &bytes);
	uint8_t *p = (uint8_t *)bytes.p, *end = p ? p + bytes.len : NULL;

	if (rc < 0) {
		damage(s, "cannot read %s/%s: %s", s->dir, f->name, strerror(-rc));
		return false;
	}
	if (f->open && read_is_zero(p, end))
		return true;
	if (!p || bytes.len < 8 || le64_get(p) != SEGMENT_FORMAT) {
		damage(s, "%s/%s does not start with a valid segment header", s->dir, f->name);
		return false;
	}
	for (p += 8; p < end;) {
		size_t n = batch_take(s, f->name, p, (size_t)(end - p));

		if (n == 0 && !s->found->damage.code && f->open && read_is_zero(p, end))
			return true;
		if (n == 0) {
			damage(s, "%s/%s contains invalid data after entry %llu", s->dir, f->name,
			       (unsigned long long)s->next - 1);
			return false;
		}
		p += n;
	}
	return true;
}

/* Returns the position of the first segment in the last contiguous run of closed segments. */
static size_t segments_begin(const struct scan *s)
{
	size_t n = 0;

	while (n < s->segments.n && !s->segments.v[n].open)
		n++;
	while (n > 1 && s->segments.v[n - 2].last + 1 == s->segments.v[n - 1].first)
		n--;
	return n ? n - 1 : 0;
}

static void segments_read(struct scan *s)
{
	size_t at = segments_begin(s);

	if (at >= s->segments.n)
		return;
	s->next = s->segments.v[at].open ? s->found->snapshot + 1 : s->segments.v[at].first;
	if (s->next > s->found->snapshot + 1) {
		damage(s, "log entries %llu to %llu are missing from %s",
		       (unsigned long long)s->found->snapshot + 1, (unsigned long long)s->next - 1,
		       s->dir);
		return;
	}
	while (at < s->segments.n && segment_read(s, &s->segments.v[at]))
		at++;
}

static int log_read(struct scan *s, struct err *e)
{
	struct raft_disk_found *found = s->found;

	snapshots_read(s);
	segments_read(s);
	if (s->failure.code)
		return err_set(e, s->failure.code, "%s", s->failure.msg);
	/* The entries can make up for an unreadable snapshot. */
	if (s->skipped.code && found->last < s->snapshots.v[s->snapshots.n - 1].last)
		(void)err_set(&found->damage, s->skipped.code == -EIO ? -EIO : -EBADMSG,
			      "the log entries after %llu are missing: %s",
			      (unsigned long long)found->last, s->skipped.msg);
	if (found->last > 0)
		return 0;
	return err_set(e, found->damage.code ? found->damage.code : -EBADMSG,
		       "cannot read any of the raft log: %s",
		       found->damage.code ? found->damage.msg : "it is empty");
}

int raft_disk_read(const char *dir, struct seal_key *key, const struct raft_disk_reader *reader,
		   struct raft_disk_found *ret, struct err *e)
{
	auto_close int fd = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	struct scan s = {.fd = fd, .dir = dir, .reader = reader, .found = ret};
	int rc;

	if (fd < 0)
		return err_sys(e, "cannot open the raft log in %s", dir);
	raft_heap_use();
	*ret = (struct raft_disk_found){0};
	rc = sealer_new(key, &s.sealer, e);
	if (rc == 0)
		rc = files_list(&s, e);
	if (rc == 0)
		rc = log_read(&s, e);
	sealer_free(s.sealer);
	free(s.segments.v);
	free(s.snapshots.v);
	return rc;
}
