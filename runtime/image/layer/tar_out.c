/*
 * A streaming tar writer. See tar_out.h.
 *
 * The format is POSIX pax: a ustar header, preceded by an extended header where that is not enough.
 * The headers are written here because libarchive's writer treats names as text: it converts paths
 * between character sets and percent-encodes the names of extended attributes.
 */
#include "runtime/image/layer/tar_out.h"

#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "base/text/base64.h"

#define TAR_BLOCK 512

struct ustar {
	char name[100], mode[8], uid[8], gid[8], size[12], mtime[12], checksum[8], type;
	char link[100], magic[6], version[2], user[32], group[32], major[8], minor[8];
	char prefix[155], unused[12];
};
_Static_assert(sizeof(struct ustar) == TAR_BLOCK, "a header is one block");

struct tar_out {
	struct buf *to;
	uint64_t left;  /* bytes of content that the current member still needs */
	size_t padding; /* zeros that follow them */
};

static const char zeros[2 * TAR_BLOCK];

struct tar_out *tar_out_new(struct buf *to)
{
	struct tar_out *t = xcalloc(1, sizeof *t);

	t->to = to;
	return t;
}

void tar_out_free(struct tar_out *t)
{
	free(t);
}

static int tar_add(struct tar_out *t, const void *p, size_t n, struct err *e)
{
	if (n > 0 && buf_add(t->to, p, n) < 0)
		return err_set(
			e, -EMSGSIZE,
			"cannot write the archive: a chunk is larger than the output buffer");
	return 0;
}

static size_t padding_after(uint64_t size)
{
	return (size_t)((TAR_BLOCK - size % TAR_BLOCK) % TAR_BLOCK);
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

static char type_of(struct archive_entry *entry)
{
	if (archive_entry_hardlink(entry))
		return '1';
	switch (archive_entry_filetype(entry)) {
	case AE_IFLNK:
		return '2';
	case AE_IFCHR:
		return '3';
	case AE_IFBLK:
		return '4';
	case AE_IFDIR:
		return '5';
	case AE_IFIFO:
		return '6';
	default:
		return '0';
	}
}

static void header_fill(struct ustar *h, struct archive_entry *entry, struct buf *pax)
{
	const char *link = archive_entry_hardlink(entry), *name;
	const void *value;
	size_t n;

	h->type = type_of(entry);
	put_text(h->name, sizeof h->name, archive_entry_pathname(entry), "path", pax);
	put_text(h->link, sizeof h->link, link ? link : str_or_empty(archive_entry_symlink(entry)),
		 "linkpath", pax);
	put_octal(h->mode, sizeof h->mode, archive_entry_perm(entry));
	put_number(h->uid, sizeof h->uid, archive_entry_uid(entry), "uid", pax);
	put_number(h->gid, sizeof h->gid, archive_entry_gid(entry), "gid", pax);
	put_number(h->size, sizeof h->size, archive_entry_size(entry), "size", pax);
	put_number(h->mtime, sizeof h->mtime, archive_entry_mtime(entry), "mtime", pax);
	/* Linux has 12 and 20 bits for these, and the fields have 21. */
	put_octal(h->major, sizeof h->major, archive_entry_rdevmajor(entry));
	put_octal(h->minor, sizeof h->minor, archive_entry_rdevminor(entry));
	(void)archive_entry_xattr_reset(entry);
	while (archive_entry_xattr_next(entry, &name, &value, &n) == 0)
		put_xattr(pax, name, value, n);
}

static int header_write(struct tar_out *t, struct ustar *h, uint64_t size, struct err *e)
{
	const unsigned char *bytes = (const unsigned char *)h;
	uint64_t sum = 0;

	if (t->left > 0)
		return err_set(e, -EIO, "cannot write the archive: a member is incomplete");
	memcpy(h->magic, "ustar", sizeof h->magic);
	memset(h->version, '0', sizeof h->version);
	memset(h->checksum, ' ', sizeof h->checksum);
	for (size_t i = 0; i < sizeof *h; i++)
		sum += bytes[i];
	put_octal(h->checksum, sizeof h->checksum - 1, sum);
	t->left = size;
	t->padding = padding_after(size);
	return tar_add(t, h, sizeof *h, e);
}

static int pax_write(struct tar_out *t, const struct buf *pax, struct err *e)
{
	struct ustar h = {.name = "PaxHeader", .mode = "0000644", .type = 'x'};
	int rc;

	if (buf_status(pax) < 0)
		return err_set(e, -EMSGSIZE,
			       "cannot write the archive: a file's attributes are too large");
	put_octal(h.uid, sizeof h.uid, 0);
	put_octal(h.gid, sizeof h.gid, 0);
	put_octal(h.mtime, sizeof h.mtime, 0);
	put_octal(h.size, sizeof h.size, pax->len);
	rc = header_write(t, &h, pax->len, e);
	return rc < 0 ? rc : tar_out_data(t, pax->p, pax->len, e);
}

int tar_out_member(struct tar_out *t, struct archive_entry *entry, struct err *e)
{
	auto_buf pax = BUF_INIT(t->to->max);
	struct ustar h = {0};
	int rc;

	header_fill(&h, entry, &pax);
	rc = pax.len > 0 ? pax_write(t, &pax, e) : 0;
	return rc < 0 ? rc : header_write(t, &h, (uint64_t)archive_entry_size(entry), e);
}

int tar_out_data(struct tar_out *t, const void *p, size_t n, struct err *e)
{
	int rc;

	if (n > t->left)
		return err_set(e, -EIO,
			       "cannot write the archive: a member is longer than its header says");
	t->left -= n;
	rc = tar_add(t, p, n, e);
	return rc == 0 && n > 0 && t->left == 0 ? tar_add(t, zeros, t->padding, e) : rc;
}

int tar_out_plain(struct tar_out *t, const char *name, const char *text, size_t n, struct err *e)
{
	struct archive_entry *entry = archive_entry_new();
	int rc;

	archive_entry_set_pathname(entry, name);
	archive_entry_set_filetype(entry, text ? AE_IFREG : AE_IFDIR);
	archive_entry_set_perm(entry, text ? 0644 : 0755);
	archive_entry_set_mtime(entry, 0, 0);
	archive_entry_set_size(entry, (la_int64_t)n);
	rc = tar_out_member(t, entry, e);
	archive_entry_free(entry);
	return rc == 0 && n ? tar_out_data(t, text, n, e) : rc;
}

int tar_out_end(struct tar_out *t, struct err *e)
{
	if (t->left > 0)
		return err_set(e, -EIO, "cannot write the archive: its last member is incomplete");
	return tar_add(t, zeros, sizeof zeros, e);
}
