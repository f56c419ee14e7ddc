/*
 * An incremental tar parser. See tar_reader.h.
 *
 * Of the extended attributes it keeps only a file's capabilities, which is all that daemons send.
 */
#include "base/tar/tar_reader.h"

#include <ctype.h>
#include <stdio.h>
#include <string.h>
#include <sys/sysmacros.h>

#include "base/limits/copy.h"

#define CAPABILITY "security.capability"

enum reader_state { READ_HEADER, READ_PAX, READ_CONTENT, READ_ENDED };

struct tar_reader {
	const struct tar_reader_ops *ops;
	void *arg;
	enum reader_state state;
	uint64_t left;  /* bytes that the state still needs */
	size_t padding; /* bytes to skip first */
	struct ustar header;
	struct buf pax; /* the extended header of the next or current member */
	struct tar_member member;
	char name[sizeof(struct ustar)], link[sizeof(struct ustar)]; /* from the ustar header */
	struct tar_xattr capability;
};

struct tar_reader *tar_reader_new(const struct tar_reader_ops *ops, void *arg)
{
	struct tar_reader *r = xcalloc(1, sizeof *r);

	r->ops = ops;
	r->arg = arg;
	r->left = TAR_BLOCK;
	buf_init(&r->pax, LIMIT_COPY_HEADER);
	return r;
}

void tar_reader_free(struct tar_reader *r)
{
	if (r)
		buf_done(&r->pax);
	free(r);
}

static int reader_corrupt(const char *why, struct err *e)
{
	return err_set(e, -EBADMSG, "the archive is corrupt: %s", why);
}

/* Parses a field of at most 12 octal digits. */
static int64_t reader_octal(const char *field, size_t size)
{
	int64_t value = 0;
	size_t i = 0;

	while (i < size && field[i] == ' ')
		i++;
	for (; i < size && field[i] >= '0' && field[i] <= '7'; i++)
		value = value * 8 + (field[i] - '0');
	return value;
}
#define OCTAL(field) reader_octal((field), sizeof(field))

static void reader_pax_apply(struct tar_reader *r, const char *key, const char *value, size_t n)
{
	struct tar_member *m = &r->member;

	if (strcmp(key, "path") == 0) {
		m->name = value;
	} else if (strcmp(key, "linkpath") == 0) {
		m->link = value;
	} else if (strcmp(key, "size") == 0) {
		m->size = strtoll(value, NULL, 10);
	} else if (strcmp(key, "uid") == 0) {
		m->uid = strtoll(value, NULL, 10);
	} else if (strcmp(key, "gid") == 0) {
		m->gid = strtoll(value, NULL, 10);
	} else if (strcmp(key, "mtime") == 0) {
		m->mtime.tv_sec = strtoll(value, NULL, 10);
	} else if (strcmp(key, "SCHILY.xattr." CAPABILITY) == 0) {
		r->capability = (struct tar_xattr){CAPABILITY, value, n};
		m->xattrs = &r->capability;
		m->n_xattrs = 1;
	}
}

/* Splits the records "LENGTH KEY=VALUE\n" in place, and applies them to the member. */
static int reader_pax_parse(struct tar_reader *r, struct err *e)
{
	for (size_t at = 0, n; at < r->pax.len; at += n) {
		char *record = r->pax.p + at, *key, *sign, *last;

		n = strtoul(record, &key, 10);
		if (!isdigit((unsigned char)*record) || *key++ != ' ' || n > r->pax.len - at ||
		    n <= (size_t)(key - record))
			return reader_corrupt("invalid length in an extended header", e);
		last = record + n - 1;
		sign = memchr(key, '=', (size_t)(last - key));
		if (!sign || *last != '\n')
			return reader_corrupt("invalid record in an extended header", e);
		*sign = *last = '\0';
		reader_pax_apply(r, key, sign + 1, (size_t)(last - sign - 1));
	}
	return 0;
}

static int reader_member_begin(struct tar_reader *r, struct err *e)
{
	const struct ustar *h = &r->header;
	struct tar_member *m = &r->member;
	int rc;

	if (h->type && (h->type < TAR_FILE || h->type > TAR_FIFO))
		return reader_corrupt("a member has an unknown type", e);
	(void)snprintf(r->name, sizeof r->name, "%.*s%s%.*s", (int)sizeof h->prefix, h->prefix,
		       *h->prefix ? "/" : "", (int)sizeof h->name, h->name);
	(void)snprintf(r->link, sizeof r->link, "%.*s", (int)sizeof h->link, h->link);
	*m = (struct tar_member){
		.name = r->name,
		.link = r->link,
		.type = h->type ? (enum tar_type)h->type : TAR_FILE,
		.mode = (mode_t)OCTAL(h->mode) & 07777,
		.uid = OCTAL(h->uid),
		.gid = OCTAL(h->gid),
		.size = OCTAL(h->size),
		.mtime.tv_sec = OCTAL(h->mtime),
		.device = makedev((unsigned)OCTAL(h->major), (unsigned)OCTAL(h->minor))};
	rc = reader_pax_parse(r, e);
	if (rc < 0)
		return rc;
	if (m->size < 0)
		return reader_corrupt("a member has a negative size", e);
	if (m->type != TAR_FILE)
		m->size = 0;
	r->state = READ_CONTENT;
	r->left = (uint64_t)m->size;
	return r->ops->begin(r->arg, m, e);
}

static int reader_header_parse(struct tar_reader *r, struct err *e)
{
	static const struct ustar zeros;
	const struct ustar *h = &r->header;

	if (memcmp(h, &zeros, sizeof zeros) == 0) {
		r->state = READ_ENDED;
		return 0;
	}
	if ((uint64_t)OCTAL(h->checksum) != tar_checksum(h))
		return reader_corrupt("a header has a wrong checksum", e);
	if (h->type != 'x')
		return reader_member_begin(r, e);
	r->state = READ_PAX;
	r->left = (uint64_t)OCTAL(h->size);
	buf_reset(&r->pax);
	return r->left > LIMIT_COPY_HEADER ? reader_corrupt("an extended header is too large", e)
					   : 0;
}

/* Leaves a state whose bytes have all arrived. */
static int reader_advance(struct tar_reader *r, struct err *e)
{
	int rc = 0;

	if (r->state == READ_HEADER)
		return reader_header_parse(r, e);
	r->padding = tar_padding(r->state == READ_PAX ? r->pax.len : (uint64_t)r->member.size);
	if (r->state == READ_CONTENT) {
		rc = r->ops->end(r->arg, &r->member, e);
		buf_reset(&r->pax);
	}
	r->state = READ_HEADER;
	r->left = TAR_BLOCK;
	return rc;
}

int tar_reader_feed(struct tar_reader *r, const void *p, size_t n, struct err *e)
{
	const char *at = p;
	int rc = 0;

	for (size_t len; rc == 0 && n > 0 && r->state != READ_ENDED; at += len, n -= len) {
		if (r->padding) {
			len = MIN_OF(n, r->padding);
			r->padding -= len;
			continue;
		}
		len = (size_t)MIN_OF((uint64_t)n, r->left);
		if (r->state == READ_HEADER)
			memcpy((char *)&r->header + TAR_BLOCK - r->left, at, len);
		else if (r->state == READ_PAX)
			(void)buf_add(&r->pax, at, len);
		else
			rc = r->ops->data(r->arg, at, len, e);
		r->left -= len;
		while (rc == 0 && r->left == 0 && r->state != READ_ENDED)
			rc = reader_advance(r, e);
	}
	return rc;
}

int tar_reader_finish(const struct tar_reader *r, struct err *e)
{
	return r->state == READ_ENDED ? 0 : reader_corrupt("it ends too early", e);
}
