/*
 * The messages of the file sync protocol. See packet.h.
 */
#include "base/filesync/packet.h"

#include <string.h>
#include <sys/stat.h>

#include "base/clock.h"
#include "base/table/protobuf.h"

#define REPORT_MS 100

/* The bits of Go's FileMode. */
#define WIRE_DIRECTORY (1u << 31)
#define WIRE_SYMLINK (1u << 27)
#define WIRE_DEVICE (1u << 26)
#define WIRE_FIFO (1u << 25)
#define WIRE_SETUID (1u << 23)
#define WIRE_SETGID (1u << 22)
#define WIRE_CHARACTER (1u << 21)
#define WIRE_STICKY (1u << 20)

static const struct field xattr_fields[] = {
	FIELD_STR(struct sync_xattr, 1, name, NULL, 0),
	FIELD_BYTES(struct sync_xattr, 2, value, NULL, 0),
};
TABLE_DEFINE(sync_xattr, xattr_fields);

static const struct field stat_fields[] = {
	FIELD_STR(struct sync_stat, 1, path, NULL, 0),
	FIELD_U32(struct sync_stat, 2, mode, NULL, 0),
	FIELD_U32(struct sync_stat, 3, uid, NULL, 0),
	FIELD_U32(struct sync_stat, 4, gid, NULL, 0),
	FIELD_INT(struct sync_stat, 5, size),
	FIELD_INT(struct sync_stat, 6, mtime_ns),
	FIELD_STR(struct sync_stat, 7, link, NULL, 0),
	FIELD_INT(struct sync_stat, 8, major),
	FIELD_INT(struct sync_stat, 9, minor),
	FIELD_LIST(struct sync_stat, 10, xattrs, NULL, 0, sync_xattr),
	/* fsutil ignores these. Their numbers leave room for its own additions. */
	FIELD_INT(struct sync_stat, 1000, ctime_ns),
	FIELD_INT(struct sync_stat, 1001, inode),
};
TABLE_DEFINE(sync_stat, stat_fields);

static const struct field packet_fields[] = {
	FIELD_U32(struct sync_packet, 1, type, NULL, 0),
	FIELD_PTR(struct sync_packet, 2, stat, NULL, 0, sync_stat),
	FIELD_U32(struct sync_packet, 3, id, NULL, 0),
	FIELD_BYTES(struct sync_packet, 4, data, NULL, 0),
};
TABLE_DEFINE(sync_packet, packet_fields);

void sync_packet_done(struct sync_packet *p)
{
	table_done(&sync_packet_table, p);
}

/* The first row whose wire bits are all set applies. */
static const struct {
	mode_t type;
	uint32_t wire;
} file_types[] = {
	{S_IFDIR, WIRE_DIRECTORY}, {S_IFLNK, WIRE_SYMLINK}, {S_IFCHR, WIRE_DEVICE | WIRE_CHARACTER},
	{S_IFBLK, WIRE_DEVICE},    {S_IFIFO, WIRE_FIFO},
};

uint32_t sync_mode_to_wire(mode_t mode)
{
	uint32_t ret = (mode & 0777) | (mode & S_ISUID ? WIRE_SETUID : 0) |
		       (mode & S_ISGID ? WIRE_SETGID : 0) | (mode & S_ISVTX ? WIRE_STICKY : 0);

	for (size_t i = 0; i < ARRAY_LEN(file_types); i++)
		if ((mode & S_IFMT) == file_types[i].type)
			return ret | file_types[i].wire;
	return ret;
}

mode_t sync_mode_from_wire(uint32_t mode)
{
	mode_t ret = (mode & 0777) | (mode & WIRE_SETUID ? S_ISUID : 0) |
		     (mode & WIRE_SETGID ? S_ISGID : 0) | (mode & WIRE_STICKY ? S_ISVTX : 0);

	for (size_t i = 0; i < ARRAY_LEN(file_types); i++)
		if ((mode & file_types[i].wire) == file_types[i].wire)
			return ret | file_types[i].type;
	return ret | S_IFREG;
}

int sync_packet_receive(struct grpc_call *call, struct sync_packet *ret, struct err *e)
{
	const uint8_t *p;
	size_t n;
	int rc = grpc_receive_raw(call, &p, &n, e);

	if (rc == 0)
		return err_set(e, -ECONNRESET, "the file transfer ended before it was complete");
	if (rc < 0)
		return rc;
	if (tlv_read(&sync_packet_table, p, n, ret, NULL) < 0)
		return err_set(e, -EBADMSG, "received a malformed file sync packet");
	if (ret->type == SYNC_ERR)
		return err_set(e, -EREMOTEIO, "%.*s", (int)MIN_OF(ret->data.n, ERR_MSG_MAX),
			       ret->data.n ? (const char *)ret->data.p : "");
	return (int)n;
}

int sync_packet_send(struct grpc_call *call, enum sync_packet_type type, uint32_t id, struct err *e)
{
	const struct sync_packet p = {.type = type, .id = id};

	return grpc_send(call, &sync_packet_table, &p, e);
}

void sync_packet_send_error(struct grpc_call *call, const struct err *failure)
{
	const char *text = err_text(failure);
	const struct sync_packet p = {.type = SYNC_ERR, .data = {(uint8_t *)text, strlen(text)}};

	(void)grpc_send(call, &sync_packet_table, &p, NULL);
}

void sync_meter_report(struct sync_meter *m)
{
	m->reported_ms = clock_mono_ms();
	if (m->progress.report)
		m->progress.report(m->progress.arg, m->bytes);
}

void sync_meter_add(struct sync_meter *m, uint64_t n)
{
	m->bytes += n;
	if (m->progress.report && clock_mono_ms() >= m->reported_ms + REPORT_MS)
		sync_meter_report(m);
}
