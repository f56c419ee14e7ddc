/*
 * What lies beneath the real mover on each host: threads, the disk, streams and shims.
 *
 * These exist only in the histories that data.h describes. README.md lists what each model omits.
 */
#pragma once

#include "sim/operator/data.h"
#include "unit/wrap.h"

/* ---- movers.c ---- */

/* Returns the host whose daemon is running the current event, or NULL. */
struct host *host_running(void);
/* Returns true once if the host is carrying out the action, and a fault is to make that fail. */
bool action_fails(const struct host *h, enum volume_action action);

/* ---- threads.c ---- */

struct thread;

/* Calls `run` on a thread of the host's daemon, and then `done` on its loop. */
struct thread *thread_start(struct host *h, void (*run)(void *arg), void (*done)(void *arg),
			    void *arg);
/* Lets other events happen, including the daemon's death. On the loop it does nothing. */
void thread_sleep(uint64_t us);
/* Ends the thread's sleep. Do not call it after `done`. */
void thread_wake(struct thread *t);

/* ---- disk.c ---- */

#define DISK_ROOT "/proc/simulated/" /* host N has DISK_ROOT N, which cannot really exist */

/* A file or directory. It is never freed, so a pointer stays valid after its removal. */
struct file {
	struct host *host;
	struct file *parent, *children, *next; /* children are sorted by name */
	char *name;
	bool is_dir;
	struct bytes text, synced; /* a power cut may replace the former with the latter */
	uint64_t inode;
	int64_t ctime, mtime;
};

/* Returns the host's data root, in which the volumes have their latest writes. */
struct file *disk_root(struct host *h);
/* Accepts "." and "..", and a NULL `dir`. Returns NULL if the path does not exist. */
struct file *file_find(struct file *dir, const char *path);
/* Returns the file or directory with this path, after creating it and its parents if necessary. */
struct file *file_make(struct file *dir, const char *path, bool is_dir);
/* Replaces the contents, without syncing them or changing the mtime. */
void file_fill(struct file *f, const void *p, size_t n);
/* Gives the file another name, or none if `dir` is NULL. Call disk_changed() afterwards. */
void file_move(struct file *f, struct file *dir, const char *name);
/* Copies a directory's entries into another. */
void files_copy(const struct file *from, struct file *to);
/* Syncs the file, or all files below the directory. */
void file_sync(struct file *f);
/* Updates the host's `volumes` and its site's `copies` from the files, and checks the copies. */
void disk_changed(struct host *h);
void disk_lose_power(struct host *h);
/* Reads the contents of a version's volumes, and checks that they are of one instant. */
void version_read(struct file *version, const char *what, unsigned ret[VOLUMES]);

/* ---- syscalls.c ---- */

#define FD_FILES (1 << 24)   /* the first descriptor of a simulated file */
#define FD_SOCKETS (1 << 25) /* the same for rsync.c; closing those does nothing */

/* Returns the file with this absolute path, or NULL. */
struct file *file_at(const char *path);

/* ---- streams.c ---- */

/* Tells the peers that the streams of the host's dead daemon have ended. */
void streams_reset(const struct host *h);

/* ---- shims.c ---- */

/* Adds the running containers to a new daemon's engine, which soon connects to their shims. */
void shims_restore(struct host *h);
/* Thaws the containers of a host whose daemon has died. */
void shims_disconnect(const struct host *h);
