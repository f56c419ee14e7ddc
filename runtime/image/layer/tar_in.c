/*
 * A streaming tar reader on top of libarchive. See tar_in.h.
 */
#include "runtime/image/layer/tar_in.h"

#include <string.h>

#include <archive.h>
#include <archive_entry.h>

#include "runtime/image/layer/blob.h"
#include "runtime/image/layer/tar_out.h"

#define READ_BYTES (256u << 10)

struct tar_in {
	struct archive *a;
	tar_in_read_cb *read;
	void *arg;
	struct err read_error; /* libarchive would report only a generic failure */
	bool input_ended;
	bool ended; /* the archive has ended without padding */
	struct tar_member member;
	int64_t content_end; /* the offset after the member's latest block */
	struct tar_xattr *xattrs;
	char block[READ_BYTES];
};

bool tar_in_detect(const void *p, size_t n)
{
	static const char *const magics[] = {"\x1f\x8b\x08", "\x28\xb5\x2f\xfd", "BZh",
					     "\xfd\x37zXZ"};
	static const char empty[TAR_BLOCK];
	const struct ustar *header = p;
	char checksum[sizeof header->checksum + 1] = "";

	for (size_t i = 0; i < ARRAY_LEN(magics); i++)
		if (n >= strlen(magics[i]) && memcmp(p, magics[i], strlen(magics[i])) == 0)
			return true;
	if (n < TAR_BLOCK)
		return false;
	memcpy(checksum, header->checksum, sizeof header->checksum);
	return strtoull(checksum, NULL, 8) == tar_checksum(header) || !memcmp(p, empty, TAR_BLOCK);
}

static la_ssize_t tar_in_read(struct archive *a, void *arg, const void **ret)
{
	struct tar_in *t = arg;
	ssize_t n = t->read(t->arg, t->block, sizeof t->block, &t->read_error);

	*ret = t->block;
	t->input_ended = n == 0;
	t->read_error.code = n < 0 ? (int)n : 0;
	return n < 0 ? ARCHIVE_FATAL : n;
}

static int tar_in_failed(struct tar_in *t, int code, struct err *e)
{
	const char *text = archive_error_string(t->a);

	if (t->read_error.code)
		return err_set(e, t->read_error.code, "%s", err_text(&t->read_error));
	return err_set(e, code, "the archive is corrupt or not a tar: %s", text ? text : "unknown");
}

int tar_in_open(tar_in_read_cb *read_cb, void *arg, struct tar_in **ret, struct err *e)
{
	struct tar_in *t = xcalloc(1, sizeof *t);
	int rc;

	t->read = read_cb;
	t->arg = arg;
	t->a = archive_read_new();
	if (!t->a)
		abort();
	blob_filters(t->a);
	(void)archive_read_support_format_tar(t->a);
	if (archive_read_open(t->a, t, NULL, tar_in_read, NULL) == ARCHIVE_OK) {
		*ret = t;
		return 0;
	}
	rc = tar_in_failed(t, -ENOEXEC, e);
	tar_in_free(t);
	return rc;
}

void tar_in_free(struct tar_in *t)
{
	if (!t)
		return;
	(void)archive_read_free(t->a);
	free(t->xattrs);
	free(t);
}

int tar_in_next(struct tar_in *t, const struct tar_member **ret, struct err *e)
{
	struct archive_entry *entry = NULL;
	int rc = t->ended ? ARCHIVE_EOF : archive_read_next_header(t->a, &entry);

	if (rc == ARCHIVE_EOF)
		return 0;
	/* A name that is not ASCII causes a warning in the C locale, and is kept as it is. */
	if (rc != ARCHIVE_OK && rc != ARCHIVE_WARN)
		return tar_in_failed(t, -EBADMSG, e);
	free(t->xattrs);
	t->xattrs = tar_member_of(entry, &t->member);
	t->content_end = 0;
	*ret = &t->member;
	return 1;
}

ssize_t tar_in_data(struct tar_in *t, const void **ret, int64_t *ret_offset, struct err *e)
{
	la_int64_t offset = 0;
	size_t n = 0;
	int rc;

	do
		rc = archive_read_data_block(t->a, ret, &n, &offset);
	while (rc == ARCHIVE_OK && n == 0);
	if (rc == ARCHIVE_EOF)
		return 0;
	if (rc != ARCHIVE_OK) {
		/* The docker CLI does not pad the Dockerfile that it appends to a context. */
		t->ended = t->input_ended && t->content_end == t->member.size;
		return t->ended ? 0 : tar_in_failed(t, -EBADMSG, e);
	}
	t->content_end = offset + (int64_t)n;
	*ret_offset = offset;
	return (ssize_t)n;
}
