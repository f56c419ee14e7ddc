/*
 * Reading and indexing the members of an image archive. See archive.h.
 */
#include "runtime/image/archive/archive.h"

#include <fcntl.h>
#include <limits.h>
#include <locale.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <archive.h>
#include <archive_entry.h>

#include "base/file.h"
#include "base/limits/ids.h"
#include "base/limits/image.h"
#include "base/mem.h"
#include "runtime/image/layer/blob.h"
#include "runtime/image/format/digest.h"

#define ARCHIVE_BLOCK (256u << 10)
#define ARCHIVE_LINKS 8          /* maximum length of a chain of links */
#define ARCHIVE_REST (16u << 20) /* maximum trailing bytes to read and discard */
#define BLOBS "blobs/sha256/"

struct reading {
	int fd;
	int dir;
	int rc;
	char *block;
	struct archive *a;
	struct digest *digest;
	struct image_archive *ret;
	struct err *e;
	size_t room; /* allocated capacity of the member list */
	bool stays;  /* members stay in the archive and are not copied */
	off_t begin; /* the archive's offset in its file; -1 if not seekable */
};

static la_ssize_t reading_block(struct archive *a, void *arg, const void **ret)
{
	struct reading *r = arg;
	ssize_t n;

	do
		n = read(r->fd, r->block, ARCHIVE_BLOCK);
	while (n < 0 && errno == EINTR);
	if (n < 0)
		r->rc = err_sys(r->e, "cannot read the archive");
	*ret = r->block;
	return n;
}

/* Never seeks past the end. libarchive then reads instead, and detects the truncation. */
static la_int64_t reading_skip(struct archive *a, void *arg, la_int64_t n)
{
	const struct reading *r = arg;
	struct stat st;

	if (!r->stays || fstat(r->fd, &st) < 0 || n > st.st_size - lseek(r->fd, 0, SEEK_CUR))
		return 0;
	return lseek(r->fd, n, SEEK_CUR) < 0 ? 0 : n;
}

static int reading_failed(struct reading *r)
{
	const char *text = archive_error_string(r->a);

	if (r->rc < 0)
		return r->rc;
	return err_set(r->e, -EBADMSG, "the archive is corrupt or not a tar: %s",
		       text ? text : "unknown");
}

/*
 * Normalises `name`, relative to the directory of the member `base` or, if that is NULL, to the
 * top. The result is only a lookup key and is never used as a path.
 */
static char *member_name(const char *base, const char *name)
{
	auto_free char *whole = NULL;
	const char *slash = base && *name != '/' ? strrchr(base, '/') : NULL;
	char *ret, *end;

	whole = slash ? xasprintf("%.*s/%s", (int)(slash - base), base, name) : xstrdup(name);
	ret = end = xmalloc(strlen(whole) + 1);
	for (const char *at = whole; *at;) {
		size_t n = strcspn(at, "/");

		if (n == 2 && memcmp(at, "..", 2) == 0) {
			while (end > ret && *--end != '/')
				;
		} else if (n > 0 && !(n == 1 && *at == '.')) {
			if (end > ret)
				*end++ = '/';
			memcpy(end, at, n);
			end += n;
		}
		at += n;
		at += *at == '/';
	}
	*end = '\0';
	return ret;
}

static int member_sparse(const struct archive_member *m, struct err *e)
{
	return err_set(e, -EINVAL, "archive member %.200s is a sparse file, which is not supported",
		       m->name);
}

/* Records the position of a member that stays in the archive. members_hash() hashes it later. */
static int member_note(struct reading *r, struct archive_entry *entry, struct archive_member *m)
{
	*m->file = '\0';
	m->start = (uint64_t)(r->begin + archive_filter_bytes(r->a, 0));
	m->size = (uint64_t)archive_entry_size(entry);
	if (archive_read_data_skip(r->a) != ARCHIVE_OK)
		return reading_failed(r);
	/* Trust the stated size only if the member really occupies that many bytes. */
	if (archive_entry_sparse_count(entry) > 0 ||
	    m->size > (uint64_t)(r->begin + archive_filter_bytes(r->a, 0)) - m->start)
		return member_sparse(m, r->e);
	return 0;
}

/* Copies a member to a file and hashes it. */
static int member_store(struct reading *r, struct archive_member *m)
{
	auto_close int fd = openat(r->dir, m->file, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
	const void *p;
	la_int64_t at;
	size_t n;
	int rc;

	if (fd < 0)
		return err_sys(r->e, "cannot store a member of the archive");
	while ((rc = archive_read_data_block(r->a, &p, &n, &at)) == ARCHIVE_OK) {
		if (n == 0)
			continue;
		/* For a sparse member, the file on disk would not match the digest. */
		if ((uint64_t)at != m->size)
			return member_sparse(m, r->e);
		rc = file_write_bulk(fd, p, n);
		if (rc < 0)
			return err_code(r->e, rc, "cannot store archive member %.200s", m->name);
		digest_add(r->digest, p, n);
		m->size += n;
	}
	digest_end(r->digest, m->digest);
	return rc == ARCHIVE_EOF ? 0 : reading_failed(r);
}

/* Verifies a member that is named after its digest. */
static int member_verify(const struct archive_member *m, struct err *e)
{
	size_t n = strlen(BLOBS);

	if (strncmp(m->name, BLOBS, n) != 0 || strlen(m->name + n) != ID_HOST_LEN ||
	    strcmp(m->name + n, m->digest + strlen("sha256:")) == 0)
		return 0;
	return err_set(e, -EBADMSG, "archive member %s is corrupt: its digest is %s", m->name,
		       m->digest);
}

/* The work queue of the threads that hash members in place. */
struct hashing {
	struct image_archive *archive;
	atomic_size_t next;
	atomic_int rc;
};

static int member_hash(int fd, struct archive_member *m, char *block)
{
	auto_digest *digest = digest_new();

	for (uint64_t done = 0; done < m->size;) {
		ssize_t n =
			pread(fd, block, (size_t)MIN_OF(m->size - done, (uint64_t)ARCHIVE_BLOCK),
			      (off_t)(m->start + done));

		if (n <= 0)
			return n < 0 ? -errno : -EIO;
		digest_add(digest, block, (size_t)n);
		done += (uint64_t)n;
	}
	digest_end(digest, m->digest);
	return 0;
}

static void *hashing_run(void *arg)
{
	auto_free char *block = xmalloc(ARCHIVE_BLOCK);
	struct hashing *h = arg;

	for (size_t i = h->next++; i < h->archive->members.n && h->rc == 0; i = h->next++) {
		struct archive_member *m = &h->archive->members.v[i];
		int rc = m->link ? 0 : member_hash(h->archive->fd, m, block);

		if (rc < 0)
			h->rc = rc;
	}
	return NULL;
}

static int members_hash(struct image_archive *a, struct err *e)
{
	pthread_t others[LIMIT_ARCHIVE_HASHERS - 1];
	struct hashing h = {.archive = a};
	size_t n = 0;
	int rc;

	while (n < ARRAY_LEN(others) && pthread_create(&others[n], NULL, hashing_run, &h) == 0)
		n++;
	(void)hashing_run(&h);
	while (n > 0)
		(void)pthread_join(others[--n], NULL);
	rc = h.rc;
	if (rc < 0)
		return err_code(e, rc, "cannot read the archive");
	for (size_t i = 0; rc == 0 && i < a->members.n; i++)
		rc = a->members.v[i].link ? 0 : member_verify(&a->members.v[i], e);
	return rc;
}

/* Appends a zeroed member. The capacity doubles, because the list can be very long. */
static struct archive_member *member_add(struct reading *r)
{
	struct archive_member *m;

	if (r->ret->members.n == r->room) {
		r->room = MAX_OF(r->room * 2, (size_t)16);
		r->ret->members.v =
			xreallocarray(r->ret->members.v, r->room, sizeof *r->ret->members.v);
	}
	m = &r->ret->members.v[r->ret->members.n++];
	memset(m, 0, sizeof *m);
	return m;
}

static int reading_member(struct reading *r, struct archive_entry *entry)
{
	const char *name = archive_entry_pathname(entry), *link = archive_entry_hardlink(entry);
	mode_t type = archive_entry_filetype(entry);
	struct archive_member *m;
	int rc;

	if (!name || strlen(name) >= PATH_MAX)
		return err_set(r->e, -EINVAL,
			       "the name of an archive member is missing or too long");
	if (!link && type != AE_IFREG && type != AE_IFLNK)
		return 0;
	if (r->ret->members.n >= LIMIT_ARCHIVE_MEMBERS)
		return err_set(r->e, -EMSGSIZE, "the archive has more than %d members",
			       LIMIT_ARCHIVE_MEMBERS);
	m = member_add(r);
	m->name = member_name(NULL, name);
	m->number = r->ret->members.n;
	snprintf(m->file, sizeof m->file, "%zu", m->number);
	if (link) {
		m->link = member_name(NULL, link);
	} else if (type == AE_IFLNK) {
		link = archive_entry_symlink(entry);
		m->link = member_name(m->name, link && strlen(link) < PATH_MAX ? link : "");
	} else if (r->stays) {
		return member_note(r, entry, m);
	} else {
		rc = member_store(r, m);
		return rc < 0 ? rc : member_verify(m, r->e);
	}
	return 0;
}

/* Sorts by name. Among duplicates the last member sorts first, because it overrides the others. */
static int member_order(const void *a, const void *b)
{
	const struct archive_member *ma = a, *mb = b;
	int order = strcmp(ma->name, mb->name);

	if (order != 0)
		return order;
	return ma->number < mb->number ? 1 : -1;
}

static int reading_run(struct reading *r)
{
	struct archive_entry *entry;
	const void *ignored;
	size_t rest = 0;
	ssize_t n;
	int rc;

	if (archive_read_open2(r->a, r, NULL, reading_block, reading_skip, NULL) != ARCHIVE_OK)
		return reading_failed(r);
	while ((rc = archive_read_next_header(r->a, &entry)) != ARCHIVE_EOF) {
		r->stays = r->begin >= 0 && archive_filter_code(r->a, 0) == ARCHIVE_FILTER_NONE;
		if (rc != ARCHIVE_OK && rc != ARCHIVE_WARN)
			return reading_failed(r);
		rc = reading_member(r, entry);
		if (rc < 0)
			return rc;
	}
	/* Drain the padding, or the sender would get a broken pipe. */
	while (rest < ARCHIVE_REST && (n = reading_block(r->a, r, &ignored)) > 0)
		rest += (size_t)n;
	if (r->ret->members.n > 0)
		qsort(r->ret->members.v, r->ret->members.n, sizeof *r->ret->members.v,
		      member_order);
	return r->stays ? members_hash(r->ret, r->e) : 0;
}

int image_archive_read(int fd, int dirfd, struct image_archive *ret, struct err *e)
{
	locale_t utf8 = newlocale(LC_CTYPE_MASK, "C.UTF-8", (locale_t)0), before = (locale_t)0;
	auto_digest *digest = digest_new();
	auto_free char *block = xmalloc(ARCHIVE_BLOCK);
	struct reading r = {
		.fd = fd, .dir = dirfd, .block = block, .digest = digest, .ret = ret, .e = e};
	int rc;

	*ret = (struct image_archive){.dir = dirfd, .fd = fd};
	r.begin = lseek(fd, 0, SEEK_CUR); /* fails for a pipe */
	if (utf8)
		before = uselocale(utf8);
	r.a = archive_read_new();
	if (!r.a)
		abort();
	blob_filters(r.a);
	(void)archive_read_support_format_tar(r.a);
	rc = reading_run(&r);
	(void)archive_read_free(r.a);
	if (utf8) {
		(void)uselocale(before);
		freelocale(utf8);
	}
	if (rc < 0)
		image_archive_done(ret);
	return rc;
}

void image_archive_done(struct image_archive *a)
{
	LIST_EACH (m, &a->members) {
		free(m->name);
		free(m->link);
	}
	free(a->members.v);
	*a = (struct image_archive){.dir = -1};
}

static const struct archive_member *member_find(const struct image_archive *a, const char *name)
{
	size_t lo = 0, hi = a->members.n;

	while (lo < hi) { /* find the first member with this name */
		size_t mid = (lo + hi) / 2;

		if (strcmp(a->members.v[mid].name, name) < 0)
			lo = mid + 1;
		else
			hi = mid;
	}
	return lo < a->members.n && strcmp(a->members.v[lo].name, name) == 0 ? &a->members.v[lo]
									     : NULL;
}

const struct archive_member *image_archive_find(const struct image_archive *a, const char *name)
{
	auto_free char *plain = member_name(NULL, name);
	const struct archive_member *m = member_find(a, plain);

	for (int i = 0; m && m->link; i++)
		m = i < ARCHIVE_LINKS ? member_find(a, m->link) : NULL;
	return m;
}

const struct archive_member *image_archive_blob(const struct image_archive *a, const char *digest)
{
	auto_free char *name = NULL;
	const struct archive_member *m;

	if (!digest || !digest_valid(digest))
		return NULL;
	name = xasprintf(BLOBS "%s", digest + strlen("sha256:"));
	m = image_archive_find(a, name);
	/* A link could point at a blob with another digest. */
	return m && strcmp(m->digest, digest) == 0 ? m : NULL;
}

static int member_read(const struct image_archive *a, const struct archive_member *m,
		       struct buf *ret)
{
	size_t done = 0;

	if (buf_reserve(ret, m->size) < 0)
		return -EMSGSIZE;
	while (done < m->size) {
		ssize_t n =
			pread(a->fd, ret->p + ret->len, m->size - done, (off_t)(m->start + done));

		if (n == 0 || (n < 0 && errno != EINTR))
			return n < 0 ? -errno : -EIO;
		done += n > 0 ? (size_t)n : 0;
		ret->len += n > 0 ? (size_t)n : 0;
	}
	return 0;
}

int image_archive_text(const struct image_archive *a, const struct archive_member *m,
		       struct buf *ret, struct err *e)
{
	int rc = m->size > ret->max ? -EMSGSIZE
		 : *m->file         ? file_read_at(a->dir, m->file, ret)
				    : member_read(a, m, ret);

	if (rc == -EMSGSIZE)
		return err_set(e, rc, "archive member %.200s is larger than %zu bytes", m->name,
			       ret->max);
	return rc < 0 ? err_code(e, rc, "cannot read archive member %.200s", m->name) : 0;
}
