/*
 * Uploading one blob to a repository.
 *
 * A push first checks whether the blob exists, then tries to mount it from another repository of
 * the same registry, and only then uploads it. An upload resumes after a broken connection. All
 * calls block.
 */
#pragma once

#include "runtime/registry/request.h"

/* Returns 1 if the repository has the blob, 0 if not, or -errno. */
int upload_has(struct repository *repo, struct registry_conn *conn, const char *digest,
	       struct err *e);

struct upload {
	struct repository *repo;
	struct registry_conn *conn;
	const char *digest;
	uint64_t size;
	int fd;
	const char *text; /* a small blob in memory, which is sent instead of `fd`; or NULL */
	void (*sent)(void *arg, uint64_t n); /* reports the bytes sent so far, or NULL */
	void *arg;
	/* Private state; zero it initially. */
	char *url; /* the URL of the upload session; NULL if none has been started */
	uint64_t at;
	bool offset_unknown;    /* the registry may have received more than `at` bytes */
	struct failure failure; /* of the last request */
	uint64_t piece;         /* maximum bytes per request; 0 for no limit */
};

/* Tries to mount the blob from the repository `from`. Returns 1 if mounted, 0 if not, or -errno. */
int upload_mount(struct upload *u, const char *from, struct err *e);
/* Uploads `size` bytes from `fd` or `text`, retrying after transient errors. */
int upload_run(struct upload *u, struct err *e);
void upload_done(struct upload *u);
