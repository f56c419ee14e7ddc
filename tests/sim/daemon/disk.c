/*
 * The managers' Raft logs, replacing manager/raft/raft_disk.c.
 *
 * Each log is a simulated disk (tests/sim/sim_io.h). A marker file in the log's directory
 * identifies it, so removing, keeping or moving the directory does the same to the log.
 */
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/crypt/crypto.h"
#include "base/crypt/seal_impl.h"
#include "base/file.h"
#include "base/frame.h"
#include "base/mem.h"
#include "manager/raft/raft_disk.h"
#include "manager/raft/raft_disk_read.h"
#include "manager/raft/raft_impl.h"
#include "sim/daemon/flaws.h"
#include "sim/daemon/host.h"

#define MARK "log" /* contains the log's number */

struct raft_disk {
	struct host *host;
	struct host_log *log;
	struct raft_io *io;
};

static void key_digest(const struct seal_key *key, uint8_t ret[SHA256_LEN])
{
	crypto_sha256(key->bytes, SEAL_KEY_LEN, ret);
}

static bool key_has(const struct seal_key *key, const uint8_t wanted[SHA256_LEN])
{
	uint8_t digest[SHA256_LEN];

	for (; key; key = key->predecessor) {
		key_digest(key, digest);
		if (memcmp(digest, wanted, sizeof digest) == 0)
			return true;
	}
	return false;
}

/* Checks that `key` reads every record of the log. */
static int key_check(const struct host_log *log, const struct seal_key *key, struct err *e)
{
	static const uint8_t none[SHA256_LEN];

	if (memcmp(log->key, none, sizeof none) == 0 ||
	    (key_has(key, log->key) && key_has(key, log->oldest_key)))
		return 0;
	return err_set(e, -EBADMSG, "the Raft log was encrypted with a different key");
}

static int mark_write(int dirfd, unsigned n, struct err *e)
{
	char text[16];
	int len = snprintf(text, sizeof text, "%u\n", n);
	int rc = file_write_atomic(dirfd, MARK, text, (size_t)len, 0600);

	return rc < 0 ? err_code(e, rc, "cannot write the raft log") : 0;
}

static int log_new(struct host *h, int dirfd, struct host_log **ret, struct err *e)
{
	int rc;

	if (h->n_logs == HOST_DISKS)
		return err_set(e, -ENOSPC, "this host has had %d raft logs", HOST_DISKS);
	rc = mark_write(dirfd, h->n_logs, e);
	if (rc < 0)
		return rc;
	*ret = &h->logs[h->n_logs++];
	(*ret)->disk = sim_disk_new(&h->rig->sim, &h->node);
	return 0;
}

static int log_find(struct host *h, const char *dir, struct host_log **ret, struct err *e)
{
	auto_close int fd = -1;
	auto_buf text = BUF_INIT(16);
	int rc = dir_make(dir, 0700, e);

	if (rc < 0)
		return rc;
	fd = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	if (fd < 0)
		return err_sys(e, "cannot open %s", dir);
	if (file_read_at(fd, MARK, &text) < 0)
		return log_new(h, fd, ret, e);
	*ret = &h->logs[strtoul(buf_text(&text), NULL, 10)];
	return 0;
}

/* The term and vote are written synchronously, so these are two more crash points. */
static int (*real_set_term)(struct raft_io *io, raft_term term);
static int (*real_set_vote)(struct raft_io *io, raft_id id);

static int set_term(struct raft_io *io, raft_term term)
{
	host_writes();
	return real_set_term(io, term);
}

static int set_vote(struct raft_io *io, raft_id id)
{
	host_writes();
	return real_set_vote(io, id);
}

static void writes_watch(struct raft_io *io)
{
	real_set_term = io->set_term;
	real_set_vote = io->set_vote;
	io->set_term = set_term;
	io->set_vote = set_vote;
}

int raft_disk_new(struct raft_disk **ret, uv_loop_t *loop, const char *dir, struct seal_key *key,
		  struct err *e)
{
	struct host *h = container_of(loop, struct host, loop);
	static const uint8_t none[SHA256_LEN];
	struct host_log *log = NULL;
	int rc = log_find(h, dir, &log, e);

	if (rc == 0)
		rc = key_check(log, key, e);
	if (rc < 0)
		return rc;
	if (memcmp(log->key, none, sizeof none) == 0)
		key_digest(key, log->oldest_key);
	key_digest(key, log->key);
	*ret = xcalloc(1, sizeof **ret);
	**ret = (struct raft_disk){.host = h, .log = log, .io = sim_disk_open(log->disk)};
	writes_watch((*ret)->io);
	if (flaw == FLAW_LOG_SHORTER)
		sim_disk_shorten(log->disk, (unsigned)sim_random(&h->rig->sim, 4));
	h->open = *ret;
	h->node.disk = log->disk;
	return 0;
}

int raft_disk_rekey(struct raft_disk *d, struct seal_key *key, struct err *e)
{
	key_digest(key, d->log->key);
	return key_check(d->log, key, e);
}

/* The old records disappear at a random moment. */
bool raft_disk_has_old_records(const struct raft_disk *d)
{
	if (sim_random(&d->host->rig->sim, 3) == 0)
		memcpy(d->log->oldest_key, d->log->key, sizeof d->log->key);
	return memcmp(d->log->oldest_key, d->log->key, sizeof d->log->key) != 0;
}

/* ---- Reading a log for recovery, replacing manager/raft/raft_disk_read.c ---- */

struct reading {
	const struct raft_disk_reader *reader;
	struct raft_disk_found *found;
	struct err *err;
};

static int read_snapshot(void *arg, raft_index index, raft_term term, const struct raft_buffer *b)
{
	const struct reading *r = arg;
	const uint8_t *head = b->base;

	r->found->snapshot = r->found->last = index;
	r->found->last_term = term;
	return r->reader->snapshot(r->reader->arg, head + SNAPSHOT_HEAD_LEN,
				   b->len - SNAPSHOT_HEAD_LEN - head[SNAPSHOT_HEAD_PAD], r->err);
}

static int read_entry(void *arg, raft_index index, const struct raft_entry *e)
{
	const struct reading *r = arg;
	const uint8_t *head = e->buf.base;

	r->found->last = index;
	r->found->last_term = e->term;
	if (e->type != RAFT_COMMAND || head[1] != ENVELOPE_BATCH)
		return 0;
	return r->reader->batch(r->reader->arg, head + ENVELOPE_LEN, le32_get(head + 4), r->err);
}

int raft_disk_read(const char *dir, struct seal_key *key, const struct raft_disk_reader *reader,
		   struct raft_disk_found *ret, struct err *e)
{
	struct reading r = {.reader = reader, .found = ret, .err = e};
	struct sim_disk_reader disk = {.arg = &r, .snapshot = read_snapshot, .entry = read_entry};
	struct host_log *log = NULL;
	int rc = log_find(host_running(), dir, &log, e);

	*ret = (struct raft_disk_found){0};
	if (rc == 0)
		rc = key_check(log, key, e);
	if (rc == 0)
		rc = sim_disk_read(log->disk, &disk);
	if (rc == 0 && ret->last == 0)
		rc = err_set(e, -EBADMSG, "cannot read the Raft log: it is empty");
	return rc;
}

struct raft_io *raft_disk_io(struct raft_disk *d)
{
	return d->io;
}

int raft_disk_check_space(const struct raft_disk *d, struct err *e)
{
	return d->host->full ? err_set(e, -ENOSPC, "the disk is full") : 0;
}

void raft_disk_free(struct raft_disk *d)
{
	if (d->host->open == d)
		d->host->open = NULL;
	free(d);
}

void host_fill(struct host *h, bool full)
{
	h->full = full;
	if (h->open)
		sim_disk_set_full(h->open->log->disk, full);
}

void host_disk_lost(struct host *h)
{
	if (!h->open)
		return;
	sim_disk_crash(h->open->log->disk);
	sim_disk_leave(h->open->log->disk);
	h->open = NULL;
}
