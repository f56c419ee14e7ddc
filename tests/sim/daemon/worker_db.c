/*
 * The worker's database, replacing agent/worker/worker_store.c with a journal in the same file.
 *
 * Like the real database, it is never synced while the daemon runs, so a power cut keeps only a
 * prefix. An entry is a 4-byte length, a task ID and the task's record, which is empty for a
 * deletion. An entry with an empty ID has the position of the latest assignments.
 */
#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "agent/worker/worker_impl.h"
#include "base/file.h"
#include "base/frame.h"
#include "base/mem.h"
#include "sim/daemon/host.h"

#define HEAD (4 + ID_CLUSTER_LEN + 1)

static char *journal_path(const struct host *h)
{
	return xasprintf("%s/swarm/worker.db", h->root);
}

static void entry_apply(struct worker *w, const char *id, const void *p, size_t n)
{
	struct work *work = work_find(w, id);

	if (!*id) {
		table_done(&assign_position_table, &w->seen);
		(void)tlv_read(&assign_position_table, p, n, &w->seen, NULL);
		return;
	}
	if (!work)
		work = work_add(w, id);
	table_done(&work_record_table, &work->record);
	if (n && tlv_read(&work_record_table, p, n, &work->record, NULL) == 0)
		return;
	HASH_DEL(w->works, work);
	free(work);
}

int worker_store_open(struct worker *w, struct err *e)
{
	auto_buf journal = BUF_INIT(SIM_FILE_MAX);
	struct work *work, *next;
	size_t at = 0;

	(void)file_read_at(AT_FDCWD, w->config.db_path, &journal);
	while (at + HEAD <= journal.len) {
		const uint8_t *head = (const uint8_t *)journal.p + at;
		size_t n = le32_get(head);

		if (at + HEAD + n > journal.len)
			break;
		entry_apply(w, (const char *)head + 4, head + HEAD, n);
		at += HEAD + n;
	}
	HASH_ITER (hh, w->works, work, next)
		work_index(work);
	host_running()->db_synced = at;
	if (at < journal.len && truncate(w->config.db_path, (off_t)at) < 0)
		return err_sys(e, "cannot truncate %s", w->config.db_path);
	return 0;
}

static void entry_append(const char id[ID_CLUSTER_LEN + 1], const struct table *t,
			 const void *record)
{
	auto_buf entry = BUF_INIT(SIM_FILE_MAX);
	auto_free char *path = journal_path(host_running());
	auto_close int fd = -1;

	host_writes();
	if (host_running()->full && host_running()->disk_fault != DISK_NO_INODES)
		return;
	(void)buf_add(&entry, "....", 4);
	(void)buf_add(&entry, id, ID_CLUSTER_LEN + 1);
	if (record)
		(void)tlv_write(t, record, &entry);
	le32_put((uint8_t *)entry.p, (uint32_t)(entry.len - HEAD));
	fd = open(path, O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC, 0600);
	(void)file_write_fd(fd, entry.p, entry.len);
}

void worker_store_write(struct worker *w)
{
	static const char no_id[ID_CLUSTER_LEN + 1];

	if (w->seen_unsaved)
		entry_append(no_id, &assign_position_table, &w->seen);
	for (const struct work *work = w->unsaved; work; work = work->next)
		entry_append(work->id, &work_record_table, &work->record);
}

void work_forget(struct work *work)
{
	entry_append(work->id, NULL, NULL);
}

void worker_db_lose(const struct host *h)
{
	auto_free char *path = journal_path(h);

	sim_trace(&h->rig->sim, "%s loses its worker's database", h->node.name);
	(void)unlink(path);
}

void worker_db_power_off(struct host *h)
{
	auto_free char *path = journal_path(h);
	struct sim *sim = &h->rig->sim;
	struct stat st;
	size_t kept;

	if (stat(path, &st) < 0 || (size_t)st.st_size <= h->db_synced || sim_once_in(sim, 3))
		return;
	kept = h->db_synced + sim_random(sim, (size_t)st.st_size - h->db_synced);
	if (truncate(path, (off_t)kept) < 0)
		sim_fail(sim, "cannot truncate %s", path);
}
