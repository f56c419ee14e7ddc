/*
 * The wire format of Raft messages.
 *
 * These are pure functions that convert between libraft's structs and frames. The Raft node and the
 * fuzzer call them.
 *
 * A frame is u8 version, u8 kind, u16 zero, u64 sender's Raft ID, u64 receiver's Raft ID, and then
 * the fields of its kind, all little-endian. Trailing bytes are an error in version 1 and are
 * ignored in later versions, so that those can append fields. A snapshot is sent as one "begin"
 * frame followed by chunks.
 */
#pragma once

#include <raft.h>

#include "base/buf.h"
#include "base/err.h"

#define RAFT_MSG_VERSION 1
#define RAFT_MSG_CHUNK (1u << 20) /* maximum snapshot bytes per frame */

enum raft_msg_kind {
	RAFT_MSG_APPEND = 1,
	RAFT_MSG_APPEND_RESULT,
	RAFT_MSG_VOTE,
	RAFT_MSG_VOTE_RESULT,
	RAFT_MSG_SNAPSHOT_BEGIN,
	RAFT_MSG_SNAPSHOT_CHUNK,
	RAFT_MSG_TIMEOUT_NOW,
};

/* A decoded frame. */
struct raft_msg {
	enum raft_msg_kind kind;
	uint64_t from, to;
	/*
	 * Set for all kinds except chunks. For "begin", `data` has the total length but no buffer.
	 */
	struct raft_message message;
	bool secret; /* at least one entry contains secrets */
	/* For snapshots: the transfer number, and a chunk's offset and data (inside the frame). */
	uint64_t transfer;
	uint64_t offset;
	const uint8_t *chunk;
	size_t chunk_len;
};

/*
 * Appends a frame from `from` to m->server_id, for any message except RAFT_INSTALL_SNAPSHOT. For
 * AppendEntries it encodes `count` entries starting at `first` as a self-contained message. Returns
 * 0, or -EMSGSIZE if the buffer's limit is exceeded.
 */
int raft_msg_encode(struct buf *out, uint64_t from, const struct raft_message *m, unsigned first,
		    unsigned count);
/*
 * Returns how many entries of `ae`, starting at `first`, fit in one frame; at least one. A
 * configuration entry always starts a new frame, because libraft 0.22.1 records the wrong index for
 * one that follows other new entries in a message.
 */
unsigned raft_msg_fit(const struct raft_append_entries *ae, unsigned first);

/* Append a snapshot's "begin" frame, or one of its chunks. */
int raft_msg_encode_begin(struct buf *out, uint64_t from, uint64_t to,
			  const struct raft_install_snapshot *is, uint64_t transfer);
int raft_msg_encode_chunk(struct buf *out, uint64_t from, uint64_t to, uint64_t transfer,
			  uint64_t offset, const void *p, size_t n);

/*
 * Decodes a frame and validates everything that libraft asserts about a message. Returns 0 or
 * -EBADMSG. The entries, and the configuration of a "begin", are allocated with raft_malloc(). The
 * caller must either pass the message to libraft or free them with raft_msg_done().
 */
int raft_msg_decode(const void *p, size_t n, struct raft_msg *ret, struct err *e);
void raft_msg_done(struct raft_msg *m);

/*
 * Validates an encoded configuration, which libraft decodes without bounds checks. Returns 0 or
 * -EBADMSG.
 */
int raft_msg_check_configuration(const void *p, size_t n);
