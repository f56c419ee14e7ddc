/*
 * Parsing and extracting a tar in a confined process.
 *
 * A *task* is a function that runs in shoal-unpack. It gets parameters, a directory and an
 * uncompressed tar, and returns *reports*. A *job* is the daemon's side of one run of a task.
 * main/shoal-unpack.c lists the tasks.
 */
#pragma once

#include "base/tar/tar_reader.h"
#include "runtime/image/unpack/process.h"

/* Each task defines what the fields mean. The daemon must not trust any of them. */
struct unpack_report {
	uint64_t type, offset, size;
	const char *name, *link; /* a task may pass NULL, which the daemon gets as "" */
	bool wait;               /* the daemon must have handled it before the task continues */
};
typedef int unpack_report_cb(void *arg, const struct unpack_report *report, struct err *e);

/* What a task gets. The daemon handles all earlier reports before it provides more input. */
struct unpack_io {
	int root;
	const void *params;
	tar_input_cb *input;
	unpack_report_cb *report;
	void *arg;
};

enum unpack_access {
	UNPACK_NO_FILES,
	/* The job's directory is the root directory of the process. */
	UNPACK_CHROOT,
	/* The same, and the task may set extended attributes that need CAP_SYS_ADMIN. */
	UNPACK_CHROOT_ALL_XATTRS,
	/*
	 * The process gets a detached mount of the job's directory, which is made read-only when
	 * the job ends. It can therefore run several jobs. The directory must be in our mount
	 * namespace.
	 */
	UNPACK_MOUNT,
};

struct unpack_task {
	const char *name;
	enum unpack_access access;
	int (*run)(const struct unpack_io *io, struct err *e); /* returns 0 or -errno */
};

struct unpack_job {
	const struct unpack_task *task;
	int root;
	uid_t uid; /* the IDs with which a confined process creates files */
	gid_t gid;
	const void *params; /* without pointers */
	size_t params_size;
	/* Provides blocks of at most LIMIT_UNPACK_BLOCK. The task need not read all of them. */
	tar_input_cb *input;
	/* Unless NULL, this gets each block while the task works on it. */
	void (*sent)(void *arg, const void *p, size_t n);
	unpack_report_cb *report; /* NULL if the task has no reports */
	void *arg;
	struct unpack_check check;
	/* The directory stays after an error, so cleaning up may take LIMIT_UNPACK_STALL_MS. */
	bool keeps_directory;
	/* Only with UNPACK_MOUNT, and optional: a process that keeps running after a success. */
	struct unpack_process *process;
};

/*
 * Runs the task. Returns 0, the error of the task or of a callback, or that of
 * unpack_process_receive(). In each case the task can no longer change the directory.
 */
int unpack_run(const struct unpack_job *job, struct err *e);
/* Splits a batch from the process into reports, and passes each to `report`. */
int unpack_reports_parse(const char *p, size_t n, unpack_report_cb *report, void *arg,
			 struct err *e);
