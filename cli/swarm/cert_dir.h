/*
 * A token's certificate directory: ca.pem, cert.pem and key.pem, as DOCKER_CERT_PATH expects them.
 *
 * The key is generated here and never leaves this host. The work has two steps, so that all that
 * can fail without a token fails before one is created. No existing file is ever replaced.
 */
#pragma once

#include "cli/cli.h"

struct cert_dir {
	const char *path;
	int fd;
	struct strs created; /* the files to remove unless `keep` is set */
	struct buf csr;
	bool keep;
};
#define CERT_DIR_INIT ((struct cert_dir){.fd = -1})

/* Creates the directory, ca.pem and key.pem. Call cert_dir_done() even after a failure. */
int cert_dir_prepare(struct cli *c, const char *path, struct cert_dir *d, struct err *e);
/* Requests a certificate for the token with this name or ID, and writes cert.pem. */
int cert_dir_finish(struct cli *c, struct cert_dir *d, const char *token, struct err *e);
/* Like cert_dir_prepare(), but without a request, and so without ca.pem. */
int cert_dir_open(const char *path, struct cert_dir *d, struct err *e);
/* Writes cert.pem, and ca.pem unless the directory has one. */
int cert_dir_store(struct cert_dir *d, const char *cert, const char *ca, struct err *e);
void cert_dir_done(struct cert_dir *d);
