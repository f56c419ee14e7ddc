/*
 * Fuzzes the decoder of Raft messages.
 *
 * A decoded append or snapshot chunk must encode to the same bytes, apart from the version. Other
 * messages must encode to something that can be decoded.
 *
 * Input: Raft messages from another manager
 * Runs in: `shoald`, as root
 * Covers: manager/raft/raft_msg.c
 */
#include <assert.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "base/limits/swarm/stream.h"
#include "manager/raft/raft_msg.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void again(const struct raft_msg *m, const uint8_t *data, size_t size)
{
	struct raft_message message = m->message;
	auto_buf b = BUF_INIT(LIMIT_FRAME);
	struct raft_msg decoded;

	message.server_id = m->to;
	if (m->kind == RAFT_MSG_SNAPSHOT_CHUNK)
		assert(raft_msg_encode_chunk(&b, m->from, m->to, m->transfer, m->offset, m->chunk,
					     m->chunk_len) == 0);
	else if (m->kind == RAFT_MSG_APPEND)
		assert(raft_msg_encode(&b, m->from, &message, 0,
				       message.append_entries.n_entries) == 0);
	else if (m->kind == RAFT_MSG_SNAPSHOT_BEGIN)
		assert(raft_msg_encode_begin(&b, m->from, m->to, &message.install_snapshot,
					     m->transfer) == 0);
	else
		assert(raft_msg_encode(&b, m->from, &message, 0, 0) == 0);
	assert(raft_msg_decode(b.p, b.len, &decoded, NULL) == 0);
	assert(decoded.kind == m->kind && decoded.from == m->from && decoded.to == m->to);
	raft_msg_done(&decoded);
	if (m->kind == RAFT_MSG_SNAPSHOT_CHUNK || m->kind == RAFT_MSG_APPEND)
		assert(b.len <= size && memcmp(b.p + 1, data + 1, b.len - 1) == 0);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct raft_msg m;

	if (raft_msg_decode(data, size, &m, NULL) < 0)
		return 0;
	again(&m, data, size);
	raft_msg_done(&m);
	return 0;
}
