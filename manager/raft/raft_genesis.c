/*
 * Creates a Raft log from a given state; see raft_genesis.h.
 *
 * The state is stored in the same way as a snapshot received from a leader.
 */
#include "manager/raft/raft_genesis.h"

#include <stdio.h>
#include <string.h>

#include "base/id.h"
#include "base/mem.h"
#include "manager/raft/raft_heap.h"
#include "manager/raft/raft_impl.h"

struct genesis {
	struct raft_io *io;
	char node[ID_CLUSTER_LEN + 1];
	struct buf state;
	struct raft_buffer bytes;
	struct raft_snapshot snapshot;
	struct raft_io_snapshot_put put;
	struct err err;
	void (*done)(void *arg, int status, const struct err *e);
	void *arg;
};

void raft_genesis_begin(struct buf *state)
{
	const uint8_t head[SNAPSHOT_HEAD_LEN] = {SNAPSHOT_VERSION};

	(void)buf_add(state, head, sizeof head);
}

int raft_genesis_end(struct buf *state)
{
	const uint8_t zeros[8] = {0};
	size_t pad = (8 - state->len % 8) % 8;

	(void)buf_add(state, zeros, pad);
	if (buf_status(state) < 0)
		return -EMSGSIZE;
	state->p[SNAPSHOT_HEAD_PAD] = (char)pad;
	return 0;
}

static void genesis_closed(struct raft_io *io)
{
	struct genesis *s = io->data;
	struct err e = s->err;
	void (*done)(void *arg, int status, const struct err *e) = s->done;
	void *arg = s->arg;

	raft_configuration_close(&s->snapshot.configuration);
	buf_done(&s->state);
	free(s);
	done(arg, e.code, &e);
}

static void genesis_put(struct raft_io_snapshot_put *put, int status)
{
	struct genesis *s = container_of(put, struct genesis, put);

	if (status != 0)
		(void)err_set(&s->err, -EIO, "cannot write the new raft log: %s", s->io->errmsg);
	s->io->close(s->io, genesis_closed);
}

static int io_begin(struct genesis *s, const struct raft_genesis_config *config)
{
	struct raft_snapshot *snapshot = NULL;
	struct raft_entry *entries = NULL;
	raft_index start;
	raft_term term;
	raft_id vote;
	size_t n = 0;
	int rv = s->io->init(s->io, config->id, s->node);

	if (rv == 0)
		rv = s->io->load(s->io, &term, &vote, &snapshot, &start, &entries, &n);
	if (rv == 0 && (snapshot || n > 0 || term != 0))
		return err_set(&s->err, -EEXIST, "a raft log already exists");
	if (rv == 0)
		rv = s->io->start(s->io, 0, NULL, NULL);
	if (rv == 0)
		rv = s->io->set_term(s->io, config->term);
	if (rv != 0)
		return err_set(&s->err, rv == RAFT_NOSPACE ? -ENOSPC : -EIO,
			       "cannot create the new raft log: %s", s->io->errmsg);
	return 0;
}

void raft_genesis(struct raft_io *io, const struct raft_genesis_config *config,
		  void (*done)(void *arg, int status, const struct err *e), void *arg)
{
	struct genesis *s = xcalloc(1, sizeof *s);

	raft_heap_use();
	s->io = io;
	s->done = done;
	s->arg = arg;
	s->state = *config->state;
	*config->state = BUF_INIT(0);
	io->data = s;
	(void)snprintf(s->node, sizeof s->node, "%s", config->node);
	s->bytes = (struct raft_buffer){.base = s->state.p, .len = s->state.len};
	s->snapshot = (struct raft_snapshot){.index = config->index,
					     .term = config->term,
					     .configuration_index = config->index,
					     .bufs = &s->bytes,
					     .n_bufs = 1};
	raft_configuration_init(&s->snapshot.configuration);
	if (raft_configuration_add(&s->snapshot.configuration, config->id, s->node, RAFT_VOTER) !=
	    0)
		(void)err_set(&s->err, -EINVAL, "cannot add \"%s\" to the Raft configuration",
			      s->node);
	else if (io_begin(s, config) == 0 &&
		 io->snapshot_put(io, 0, &s->put, &s->snapshot, genesis_put) == 0)
		return;
	if (!s->err.code)
		(void)err_set(&s->err, -EIO, "cannot write the new raft log: %s", io->errmsg);
	io->close(io, genesis_closed);
}
