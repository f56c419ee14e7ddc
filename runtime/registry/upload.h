/*
 * Bringing one blob to a repository: found there already, taken over from another repository of the
 * same registry, or sent, and on from where it stopped when a line breaks. Blocks. Used by pushes.
 */
#pragma once

#include "runtime/registry/request.h"

/* 1 when the repository has the blob, else 0. */
int upload_has(struct repository *repo, struct registry_conn *conn, const char *digest,
	       struct err *e);

struct upload {
	struct repository *repo;
	struct registry_conn *conn;
	const char *digest;
	uint64_t size;
	int fd;
	void (*sent)(void *arg, uint64_t n); /* how much of it the registry has; or NULL */
	void *arg;
	/* Its own: */
	char *url; /* where it goes on; NULL: it is to begin */
	uint64_t at;
	uint64_t piece; /* the most that is sent at once; 0: all */
};

/* 1 when the registry has taken it over from the repository `from`, else 0. */
int upload_mount(struct upload *u, const char *from, struct err *e);
int upload_run(struct upload *u, struct err *e);
void upload_done(struct upload *u);
