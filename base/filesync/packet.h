/*
 * The messages of the file sync protocol (fsutil's wire.proto and stat.proto).
 *
 * The sender lists its files in STAT packets, and ends the list with one that has no `stat`. A
 * file's ID is its position in that list. The receiver requests content with REQ, and the sender
 * responds with DATA packets, of which the last is empty. The receiver then sends FIN, and the
 * sender confirms it.
 */
#pragma once

#include <sys/types.h>

#include "base/filesync/filesync.h"

enum sync_packet_type { SYNC_STAT, SYNC_REQ, SYNC_DATA, SYNC_FIN, SYNC_ERR };

struct sync_xattr {
	char *name;
	struct bytes value;
};

struct sync_stat {
	char *path;
	uint32_t mode; /* Go's FileMode */
	uint32_t uid, gid;
	int64_t size, mtime_ns;
	char *link; /* of a symbolic link; for a regular file, the earlier path of a hard link */
	int64_t major, minor;
	LIST_OF(struct sync_xattr) xattrs;
	/* Shoal's additions, for a regular file. Other senders leave them 0. */
	int64_t ctime_ns, inode;
};

struct sync_packet {
	uint32_t type;
	struct sync_stat *stat;
	uint32_t id;
	struct bytes data; /* content, or the text of an error */
};
extern const struct table sync_xattr_table, sync_stat_table, sync_packet_table;

void sync_packet_done(struct sync_packet *p);
#define auto_sync_packet CLEANUP(sync_packet_done) struct sync_packet

/* These convert between st_mode and Go's FileMode. A socket becomes a regular file. */
uint32_t sync_mode_to_wire(mode_t mode);
mode_t sync_mode_from_wire(uint32_t mode);

/*
 * Receives a packet into the zeroed `ret` and returns its encoded size, which may be 0. An ERR
 * packet gives -EREMOTEIO and its text. The end of the stream is an error too.
 */
int sync_packet_receive(struct grpc_call *call, struct sync_packet *ret, struct err *e);
/* Sends a packet that has only a type and an ID. */
int sync_packet_send(struct grpc_call *call, enum sync_packet_type type, uint32_t id,
		     struct err *e);
/* Tells the peer about a failure, if the call still works. */
void sync_packet_send_error(struct grpc_call *call, const struct err *failure);

/* Counts transferred bytes, and reports them a few times a second. */
struct sync_meter {
	struct filesync_progress progress;
	uint64_t bytes, reported_ms;
};
void sync_meter_add(struct sync_meter *m, uint64_t n);
void sync_meter_report(struct sync_meter *m);
