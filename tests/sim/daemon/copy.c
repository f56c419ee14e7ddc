/*
 * Copies of a host's swarm directory, like those of backup tools and VM snapshots.
 *
 * A Raft log is a file that holds the number of a simulated disk (disk.c). That disk is copied too.
 */
#include <dirent.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/file.h"
#include "base/mem.h"
#include "sim/daemon/host.h"

struct copied_file {
	char *path; /* relative to the swarm directory */
	bool directory;
	struct buf content;
	struct host_log log; /* `disk` is NULL for an ordinary file */
};

struct host_copy {
	LIST_OF(struct copied_file) files; /* directories precede their contents */
};

static int is_entry(const struct dirent *entry)
{
	return entry->d_name[0] != '.';
}

static void directory_take(const struct host *h, const char *relative, struct host_copy *copy)
{
	auto_free char *dir = xasprintf("%s/swarm/%s", h->root, relative);
	struct dirent **entries;
	int n = scandir(dir, &entries, is_entry, alphasort);

	for (int i = 0; i < n; i++) {
		auto_free char *path = xasprintf("%s/%s", dir, entries[i]->d_name);
		struct copied_file *f = LIST_ADD(&copy->files);

		f->path = xasprintf("%s/%s", relative, entries[i]->d_name);
		f->directory = entries[i]->d_type == DT_DIR;
		buf_init(&f->content, SIM_FILE_MAX);
		if (!f->directory && file_read_at(AT_FDCWD, path, &f->content) == 0 &&
		    strcmp(entries[i]->d_name, "log") == 0) {
			f->log = h->logs[strtoul(buf_text(&f->content), NULL, 10)];
			f->log.disk = sim_disk_copy(f->log.disk, NULL);
		}
		free(entries[i]);
	}
	if (n >= 0)
		free(entries);
}

struct host_copy *host_copy_take(const struct host *h)
{
	auto_free char *state = xasprintf("%s/swarm/node.json", h->root);
	struct host_copy *copy;

	if (access(state, F_OK) < 0)
		return NULL;
	copy = xcalloc(1, sizeof *copy);
	directory_take(h, ".", copy);
	for (size_t i = 0; i < copy->files.n; i++)
		if (copy->files.v[i].directory)
			directory_take(h, copy->files.v[i].path, copy);
	return copy;
}

static void directory_empty(const char *dir)
{
	struct dirent **entries;
	int n = scandir(dir, &entries, is_entry, alphasort);

	for (int i = 0; i < n; i++) {
		auto_free char *path = xasprintf("%s/%s", dir, entries[i]->d_name);

		(void)dir_remove(AT_FDCWD, path, NULL);
		free(entries[i]);
	}
	if (n >= 0)
		free(entries);
}

static int file_put(struct host *h, const char *path, const struct copied_file *f)
{
	char number[16];

	if (f->directory)
		return dir_make(path, 0700, NULL);
	if (!f->log.disk)
		return file_write_atomic(AT_FDCWD, path, buf_text(&f->content), f->content.len,
					 0600);
	if (h->n_logs == HOST_DISKS)
		return -ENOSPC;
	(void)snprintf(number, sizeof number, "%u\n", h->n_logs);
	h->logs[h->n_logs] = f->log;
	h->logs[h->n_logs++].disk = sim_disk_copy(f->log.disk, &h->node);
	return file_write_atomic(AT_FDCWD, path, number, strlen(number), 0600);
}

void host_copy_put(struct host *h, const struct host_copy *copy, bool snapshot)
{
	auto_free char *dir = xasprintf("%s/swarm", h->root);
	int rc;

	host_kill(h, true);
	if (snapshot)
		directory_empty(dir);
	else
		(void)dir_remove(AT_FDCWD, dir, NULL);
	rc = dir_make(dir, 0700, NULL);
	LIST_EACH (f, &copy->files) {
		auto_free char *path = xasprintf("%s/%s", dir, f->path);

		if (rc == 0)
			rc = file_put(h, path, f);
	}
	if (rc < 0)
		sim_fail(&h->rig->sim, "cannot put a copy into %s: %s", dir, strerror(-rc));
}
