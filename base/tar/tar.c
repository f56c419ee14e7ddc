/*
 * Encoding of tar headers. See tar.h, and "pax Interchange Format" in POSIX.1-2008.
 */
#include "base/tar/tar.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>

#include "base/text/base64.h"

static enum tar_type tar_type_of(mode_t mode)
{
	switch (mode & S_IFMT) {
	case S_IFLNK:
		return TAR_SYMLINK;
	case S_IFCHR:
		return TAR_CHAR_DEVICE;
	case S_IFBLK:
		return TAR_BLOCK_DEVICE;
	case S_IFDIR:
		return TAR_DIRECTORY;
	case S_IFIFO:
		return TAR_FIFO;
	default:
		return TAR_FILE;
	}
}

struct tar_member tar_member_of(const char *name, const struct stat *st)
{
	return (struct tar_member){
		.name = name,
		.type = tar_type_of(st->st_mode),
		.mode = st->st_mode & 07777,
		.uid = st->st_uid,
		.gid = st->st_gid,
		.mtime.tv_sec = st->st_mtim.tv_sec,
		.device = S_ISCHR(st->st_mode) || S_ISBLK(st->st_mode) ? st->st_rdev : 0,
	};
}

struct file_meta tar_member_meta(const struct tar_member *m)
{
	static const mode_t types[] = {S_IFREG, S_IFREG, S_IFLNK, S_IFCHR,
				       S_IFBLK, S_IFDIR, S_IFIFO};

	return (struct file_meta){.mode = types[m->type - TAR_FILE] | (m->mode & 07777),
				  .uid = (uid_t)m->uid,
				  .gid = (gid_t)m->gid,
				  .mtime = m->mtime,
				  .device = m->device,
				  .link = m->link,
				  .xattrs = m->xattrs,
				  .n_xattrs = m->n_xattrs};
}

size_t tar_padding(uint64_t size)
{
	return (size_t)((TAR_BLOCK - size % TAR_BLOCK) % TAR_BLOCK);
}

uint64_t tar_checksum(const struct ustar *h)
{
	const unsigned char *bytes = (const unsigned char *)h;
	uint64_t sum = sizeof h->checksum * ' ';

	for (size_t i = 0; i < sizeof *h; i++)
		sum += bytes[i];
	for (size_t i = 0; i < sizeof h->checksum; i++)
		sum -= (unsigned char)h->checksum[i];
	return sum;
}

int tar_zeros_write(size_t n, struct buf *to)
{
	static const char zeros[TAR_END];

	return n ? buf_add(to, zeros, n) : buf_status(to);
}

/* Adds "LENGTH KEY=VALUE\n". The length includes its own digits. */
static void pax_record(struct buf *pax, const char *key, const void *value, size_t n)
{
	size_t rest = strlen(key) + n + strlen(" =\n"), digits = 1;

	while ((size_t)snprintf(NULL, 0, "%zu", rest + digits) > digits)
		digits++;
	(void)buf_addf(pax, "%zu %s=", rest + digits, key);
	(void)buf_add(pax, value, n);
	(void)buf_addc(pax, '\n');
}

/* Fills a zeroed field, and adds a record if the text does not fit. */
static void put_text(char *field, size_t size, const char *text, const char *key, struct buf *pax)
{
	size_t n = strlen(text);

	memcpy(field, text, MIN_OF(n, size));
	if (n > size)
		pax_record(pax, key, text, n);
}

static void put_octal(char *field, size_t size, uint64_t value)
{
	field[--size] = '\0';
	for (; size > 0; value >>= 3)
		field[--size] = (char)('0' + (value & 7));
}

static void put_number(char *field, size_t size, int64_t value, const char *key, struct buf *pax)
{
	bool fits = value >= 0 && (uint64_t)value >> (3 * (size - 1)) == 0;
	char text[24];

	put_octal(field, size, fits ? (uint64_t)value : 0);
	if (!fits)
		pax_record(pax, key, text,
			   (size_t)snprintf(text, sizeof text, "%lld", (long long)value));
}

/*
 * Uses the SCHILY form, which Docker and GNU tar read. A key cannot contain "=", so such a name
 * gets libarchive's encoded form.
 */
static void put_xattr(struct buf *pax, const char *name, const void *value, size_t n)
{
	auto_buf key = BUF_INIT(SIZE_MAX / 2);
	auto_free char *encoded = NULL;

	if (!strchr(name, '=')) {
		(void)buf_addf(&key, "SCHILY.xattr.%s", name);
		pax_record(pax, buf_text(&key), value, n);
		return;
	}
	(void)buf_adds(&key, "LIBARCHIVE.xattr.");
	for (const char *at = name; *at; at++)
		(void)buf_addf(&key, "%%%02X", (unsigned char)*at);
	encoded = base64_encode(value, n);
	pax_record(pax, buf_text(&key), encoded, strlen(encoded));
}

/* A time before 1970 is written as its distance from then, so -1 s + 0.25 s is "-0.75". */
static void put_nanoseconds(struct buf *pax, struct timespec t)
{
	const bool negative = t.tv_sec < 0;
	auto_free char *text = xasprintf("%s%lld.%09ld", negative ? "-" : "",
					 (long long)(negative ? -(t.tv_sec + 1) : t.tv_sec),
					 negative ? 1000000000 - t.tv_nsec : t.tv_nsec);

	pax_record(pax, "mtime", text, strlen(text));
}

static void put_sparse(struct buf *pax, const struct tar_member *m)
{
	auto_free char *size = xasprintf("%lld", (long long)m->sparse_size);

	pax_record(pax, "GNU.sparse.major", "1", 1);
	pax_record(pax, "GNU.sparse.minor", "0", 1);
	pax_record(pax, "GNU.sparse.name", m->name, strlen(m->name));
	pax_record(pax, "GNU.sparse.realsize", size, strlen(size));
}

static int ustar_write(struct ustar *h, struct buf *to)
{
	memcpy(h->magic, "ustar", sizeof h->magic);
	memset(h->version, '0', sizeof h->version);
	memset(h->checksum, ' ', sizeof h->checksum);
	put_octal(h->checksum, sizeof h->checksum - 1, tar_checksum(h));
	return buf_add(to, h, sizeof *h);
}

static void pax_write(const struct buf *pax, struct buf *to)
{
	struct ustar h = {.name = "PaxHeader", .mode = "0000644", .type = 'x'};

	put_octal(h.uid, sizeof h.uid, 0);
	put_octal(h.gid, sizeof h.gid, 0);
	put_octal(h.mtime, sizeof h.mtime, 0);
	put_octal(h.size, sizeof h.size, pax->len);
	(void)ustar_write(&h, to);
	(void)buf_join(to, pax);
	(void)tar_zeros_write(tar_padding(pax->len), to);
}

int tar_header_write(const struct tar_member *m, struct buf *to)
{
	auto_buf pax = BUF_INIT(to->max);
	struct ustar h = {.type = (char)m->type};

	/* A reader that lacks the sparse format must not take the map for the file. */
	put_text(h.name, sizeof h.name, m->sparse_size ? "GNUSparseFile.0/data" : m->name, "path",
		 &pax);
	put_text(h.link, sizeof h.link, str_or_empty(m->link), "linkpath", &pax);
	put_octal(h.mode, sizeof h.mode, m->mode);
	put_number(h.uid, sizeof h.uid, m->uid, "uid", &pax);
	put_number(h.gid, sizeof h.gid, m->gid, "gid", &pax);
	put_number(h.size, sizeof h.size, m->size, "size", &pax);
	put_number(h.mtime, sizeof h.mtime, m->mtime.tv_sec, "mtime", &pax);
	if (m->nanoseconds && m->mtime.tv_nsec)
		put_nanoseconds(&pax, m->mtime);
	if (m->sparse_size)
		put_sparse(&pax, m);
	if (m->comment)
		pax_record(&pax, "comment", m->comment, strlen(m->comment));
	/* Linux has 12 and 20 bits for these, and the fields have 21. */
	put_octal(h.major, sizeof h.major, major(m->device));
	put_octal(h.minor, sizeof h.minor, minor(m->device));
	for (size_t i = 0; i < m->n_xattrs; i++)
		put_xattr(&pax, m->xattrs[i].name, m->xattrs[i].value, m->xattrs[i].n);
	if (buf_status(&pax) < 0)
		return -EMSGSIZE;
	if (pax.len > 0)
		pax_write(&pax, to);
	return ustar_write(&h, to);
}
