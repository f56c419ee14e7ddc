/*
 * The receiving side of the file sync protocol. See filesync.h.
 *
 * It receives the whole list, removes what has changed, and then requests the missing content. One
 * thread does all of this. That cannot deadlock, because LIMIT_SYNC_REQUESTS requests are far
 * smaller than the smallest window of HTTP/2, so sending them never waits for the peer.
 */
#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>

#include <openssl/evp.h>

#include "base/clock.h"
#include "base/file.h"
#include "base/filesync/disk.h"
#include "base/filesync/index_impl.h"
#include "base/filesync/listing.h"
#include "base/limits/build/source.h"

/* The longest tick of a file system's clock that has fractions: 10 ms on Linux, 16 on Windows. */
#define TICK_NS (20 * NS_PER_MS)
#define COMPARED_BYTES (16u << 10) /* in one read */

/* A file that is being received. It is opened when its first packet arrives. */
struct transfer {
	uint32_t id;
	int fd;
	uint64_t size;
	bool equal; /* `fd` is the earlier copy, and all that has arrived equals its content */
	EVP_MD_CTX *hash; /* only with an index */
};

struct receiver {
	struct grpc_call *call;
	const struct filesync_target *target;
	struct sync_meter meter;
	struct sync_disk disk;
	EVP_MD *sha256;
	uint64_t bytes; /* of content */
	size_t next;    /* the first entry that has been neither created nor requested */
	struct transfer transfers[LIMIT_SYNC_REQUESTS]; /* oldest first */
	size_t n_transfers;
};

static const struct sync_entry *entry_of(const struct receiver *r, const struct transfer *t)
{
	return sync_list_at(r->disk.list, t->id);
}

/* Closes the file, and removes it unless it is complete. */
static void transfer_done(struct receiver *r, struct transfer *t)
{
	EVP_MD_CTX_free(t->hash);
	if (t->fd < 0)
		return;
	close(t->fd);
	if (entry_of(r, t)->state == SYNC_MISSING)
		(void)sync_disk_remove(&r->disk, entry_of(r, t)->path, NULL);
}

static int transfer_open(struct receiver *r, struct transfer *t, struct err *e)
{
	const struct sync_entry *entry = entry_of(r, t);

	t->equal = entry->state == SYNC_UNVERIFIED;
	t->fd = t->equal ? open_below_mounts(r->target->dir, entry->path, O_RDWR)
			 : sync_disk_open(&r->disk, entry, e);
	if (t->fd < 0)
		return t->equal ? err_code(e, t->fd, "cannot open %.300s", entry->path) : t->fd;
	if (!r->sha256)
		return 0;
	t->hash = EVP_MD_CTX_new();
	if (!t->hash || !EVP_DigestInit_ex(t->hash, r->sha256, NULL))
		abort();
	return 0;
}

/* Returns whether the earlier copy continues with `data`. */
static bool transfer_matches(const struct transfer *t, const struct bytes *data)
{
	uint8_t block[COMPARED_BYTES];

	for (size_t at = 0, n; at < data->n; at += n) {
		n = MIN_OF(data->n - at, sizeof block);
		if (pread(t->fd, block, n, (off_t)(t->size + at)) != (ssize_t)n ||
		    memcmp(block, data->p + at, n) != 0)
			return false;
	}
	return true;
}

/* Cuts the earlier copy off after the bytes that were equal. Returns 0 or -errno. */
static int transfer_diverge(struct transfer *t)
{
	t->equal = false;
	return ftruncate(t->fd, (off_t)t->size) < 0 || lseek(t->fd, 0, SEEK_END) < 0 ? -errno : 0;
}

static int transfer_write(struct receiver *r, struct transfer *t, const struct bytes *data,
			  struct err *e)
{
	int rc = sync_size_add(r->target, &r->bytes, data->n, e);

	if (rc < 0)
		return rc;
	if (t->equal && !transfer_matches(t, data))
		rc = transfer_diverge(t);
	if (rc == 0 && !t->equal)
		rc = file_write_bulk(t->fd, data->p, data->n);
	if (rc < 0)
		return err_code(e, rc, "cannot write %.300s", entry_of(r, t)->path);
	t->size += data->n;
	if (t->hash)
		(void)EVP_DigestUpdate(t->hash, data->p, data->n);
	return 0;
}

/* Like Docker, this accepts a file whose size has changed. The next transfer requests it again. */
static int transfer_end(struct receiver *r, struct transfer *t, struct err *e)
{
	const struct sync_entry *entry = entry_of(r, t);
	uint8_t digest[FILESYNC_DIGEST_LEN] = {0};
	int rc;

	/* That is how Docker's clients send a file that they cannot open. */
	if (t->size == 0 && entry->size > 0)
		return err_set(
			e, -EIO,
			"cannot read %.300s: it is not readable, or it was removed during the "
			"transfer; change its permissions or add it to .dockerignore",
			entry->path);
	if (t->hash)
		(void)EVP_DigestFinal_ex(t->hash, digest, NULL);
	rc = t->equal && t->size != (uint64_t)entry->size ? transfer_diverge(t) : 0;
	if (rc < 0)
		return err_code(e, rc, "cannot write %.300s", entry->path);
	rc = t->equal ? 0 : sync_disk_stamp(t->fd, entry, e);
	if (rc < 0)
		return rc;
	return sync_list_set(r->disk.list, entry,
			     t->size == (uint64_t)entry->size ? SYNC_PRESENT : SYNC_STALE, digest,
			     e);
}

static int data_receive(struct receiver *r, struct err *e)
{
	struct transfer *t = r->transfers, *end = t + r->n_transfers;
	auto_sync_packet p = {0};
	int rc = sync_packet_receive(r->call, &p, e);

	if (rc < 0)
		return rc;
	sync_meter_add(&r->meter, (uint64_t)rc);
	while (t < end && t->id != p.id)
		t++;
	if (p.type != SYNC_DATA || t == end)
		return err_set(e, -EBADMSG, "received an unexpected packet of type %u for file %u",
			       p.type, p.id);
	rc = t->fd < 0 ? transfer_open(r, t, e) : 0;
	if (rc < 0 || p.data.n > 0)
		return rc < 0 ? rc : transfer_write(r, t, &p.data, e);
	rc = transfer_end(r, t, e);
	transfer_done(r, t);
	memmove(t, t + 1, (size_t)(end - t - 1) * sizeof *t);
	r->n_transfers--;
	return rc;
}

/* Creates a missing file, or requests its content. Hard links come later. */
static int entry_start(struct receiver *r, uint32_t id, struct err *e)
{
	const struct sync_entry *entry = sync_list_at(r->disk.list, id);
	struct transfer t = {.id = id, .fd = -1};
	int rc;

	if (entry->state == SYNC_PRESENT || (S_ISREG(entry->mode) && entry->link_len))
		return 0;
	rc = cancel_check(r->target->cancel, e);
	if (rc < 0)
		return rc;
	if (!S_ISREG(entry->mode))
		return sync_disk_create(&r->disk, entry, e);
	if (entry->size > 0) {
		r->transfers[r->n_transfers++] = t;
		return sync_packet_send(r->call, SYNC_REQ, id, e);
	}
	rc = transfer_open(r, &t, e);
	if (rc == 0)
		rc = transfer_end(r, &t, e);
	transfer_done(r, &t);
	return rc;
}

/* Fails before the transfer if the content cannot fit. */
static int space_check(const struct receiver *r, struct err *e)
{
	uint64_t needed = 0;

	for (size_t i = 0; i < r->disk.list->n; i++)
		if (sync_list_at(r->disk.list, i)->state == SYNC_MISSING)
			needed += (uint64_t)sync_list_at(r->disk.list, i)->size;
	/* Without an index, the files may replace others. */
	if (r->target->index && needed && file_check_space(r->disk.list->fd, needed) == -ENOSPC)
		return err_code(e, -ENOSPC, "cannot store %llu bytes of files",
				(unsigned long long)needed);
	return 0;
}

/*
 * Waits until the clock tick has ended in which a missing file was last changed. Another write in
 * that tick would keep the file's times, so a copy that was read before it would never be replaced.
 */
static void tick_wait(const struct sync_list *list)
{
	int64_t now_ns = clock_wall_ns(), newest_ns = now_ns - TICK_NS;
	struct timespec left = {0};

	for (size_t i = 0; i < list->n; i++)
		if (sync_list_at(list, i)->state == SYNC_MISSING)
			newest_ns = MAX_OF(newest_ns, sync_list_at(list, i)->changed_ns);
	/* The sender's clock may be ahead. */
	left.tv_nsec = MIN_OF(newest_ns, now_ns) - now_ns + TICK_NS;
	while (left.tv_nsec > 0 && nanosleep(&left, &left) < 0 && errno == EINTR)
		continue;
}

static int content_receive(struct receiver *r, struct err *e)
{
	size_t n = r->disk.list->n;
	int rc = space_check(r, e);

	if (r->target->index)
		tick_wait(r->disk.list);
	while (rc == 0 && (r->next < n || r->n_transfers > 0)) {
		/* Requests go out in batches, so that they share writes and wake-ups. */
		while (rc == 0 && r->next < n && r->n_transfers < LIMIT_SYNC_REQUESTS)
			rc = entry_start(r, (uint32_t)r->next++, e);
		while (rc == 0 && r->n_transfers > (r->next < n ? LIMIT_SYNC_REQUESTS / 2 : 0))
			rc = data_receive(r, e);
	}
	while (r->n_transfers > 0)
		transfer_done(r, &r->transfers[--r->n_transfers]);
	return rc < 0 ? rc : sync_disk_finish(&r->disk, e);
}

/* Removes the files that are not part of the new list, which then becomes the index. */
static int index_replace(struct receiver *r, struct filesync_index *x, struct err *e)
{
	bool trusted = x->trusted;
	int rc = sync_index_revoke(x, e);

	if (rc == 0)
		rc = trusted ? sync_disk_prune(&r->disk, &x->list, e)
			     : sync_disk_clear(&r->disk, e);
	if (rc == 0)
		rc = sync_index_install(x, r->disk.list, e);
	if (rc < 0)
		return rc;
	r->disk.list = &x->list;
	r->sha256 = EVP_MD_fetch(NULL, "SHA256", NULL);
	return r->sha256 ? 0 : err_set(e, -ENOSYS, "OpenSSL does not provide SHA-256");
}

static int receiver_run(struct receiver *r, struct err *e)
{
	struct filesync_index *x = r->target->index;
	auto_sync_packet p = {0};
	int rc = sync_listing_receive(r->call, r->target, &r->meter, r->disk.list, e);

	if (rc > 0) {
		rc = x ? index_replace(r, x, e) : 0;
		if (rc == 0)
			rc = content_receive(r, e);
	}
	if (rc == 0 && x)
		rc = sync_index_complete(x, e);
	if (rc < 0) {
		sync_packet_send_error(r->call, e);
		return rc;
	}
	rc = sync_packet_send(r->call, SYNC_FIN, 0, e);
	if (rc == 0)
		rc = sync_packet_receive(r->call, &p, e);
	if (rc >= 0 && p.type != SYNC_FIN)
		return err_set(e, -EBADMSG, "received packet type %u after the last file", p.type);
	return rc < 0 ? rc : 0;
}

int filesync_receive(struct grpc_call *call, const struct filesync_target *target, struct err *e)
{
	CLEANUP(sync_list_done) struct sync_list list = SYNC_LIST_INIT;
	struct receiver r = {.call = call, .target = target, .meter.progress = target->progress};
	int rc;

	sync_disk_init(&r.disk, target->dir, &list);
	rc = receiver_run(&r, e);
	sync_meter_report(&r.meter);
	sync_disk_done(&r.disk);
	EVP_MD_free(r.sha256);
	return rc;
}
