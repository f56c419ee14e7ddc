/*
 * Replacing the key of a running log.
 *
 * Later entries and snapshots use the new key at once. The old records must go too, because they
 * hold the swarm's secrets, including the unlock key that protects the new key. raft_uv would keep
 * the previous snapshot and the trailing entries, so this file deletes them itself. libraft reads
 * entries from disk only at startup, so lagging followers are still served from memory.
 */
#include <dirent.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>

#include "base/mem.h"
#include "manager/raft/raft_disk_impl.h"

int raft_disk_rekey(struct raft_disk *d, struct seal_key *key, struct err *e)
{
	struct sealer *sealer = NULL;
	int rc = sealer_new(key, &sealer, e);

	if (rc < 0)
		return rc;
	sealer_free(d->sealer);
	d->sealer = sealer;
	seal_key_unref(d->key);
	d->key = seal_key_ref(key);
	d->old_records = true;
	d->old_last = d->next - 1;
	return 0;
}

bool raft_disk_has_old_records(const struct raft_disk *d)
{
	return d->old_records;
}

/*
 * Deletes a file if the snapshot replaces it. Returns 0, 1 if the file is still needed and may hold
 * old records, or -1 if it cannot be deleted.
 */
static int file_purge(const struct raft_disk *d, int dirfd, const char *name,
		      const struct raft_snapshot *snapshot)
{
	unsigned long long a, b;
	int end = 0;

	if (sscanf(name, "snapshot-%llu-%llu-", &a, &b) == 2)
		return a == snapshot->term && b == snapshot->index ? 0 : unlinkat(dirfd, name, 0);
	if (sscanf(name, "%llu-%llu%n", &a, &b, &end) != 2 || name[end])
		return 0;
	return b <= snapshot->index ? unlinkat(dirfd, name, 0) : a <= d->old_last;
}

/*
 * raft_uv closes its open segments before it stores a snapshot, so they hold no old records. A
 * closed segment that extends past the snapshot has to wait for the next one. Segments are deleted
 * in name order and only up to the first failure, because an open segment does not record its first
 * index: after a gap, its entries would be numbered wrongly and could not be decrypted.
 */
void disk_purge(struct raft_disk *d, const struct raft_snapshot *snapshot)
{
	auto_close int fd = open(d->dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	struct dirent **v;
	int n = fd < 0 ? -1 : scandir(d->dir, &v, NULL, alphasort);
	bool left = false;
	int rc = 0;

	if (n < 0)
		return;
	for (int i = 0; i < n; i++) {
		if (rc >= 0)
			rc = file_purge(d, fd, v[i]->d_name, snapshot);
		left = left || rc != 0;
		free(v[i]);
	}
	free(v);
	d->old_records = left || fsync(fd) < 0;
}
