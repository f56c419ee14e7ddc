/*
 * Finding the CA certificates that the host trusts.
 *
 * OpenSSL and libcurl know only the paths of the distribution that built them, which in a release
 * is not the host's. A store consists of a bundle, which is one file of certificates, and of
 * directories in which certificates are named by their hash (see openssl-rehash(1)).
 */
#pragma once

#include "base/err.h"

#define CA_FILE_VARIABLE "SSL_CERT_FILE"
#define CA_DIR_VARIABLE "SSL_CERT_DIR"

struct ca_store {
	const char *file;   /* NULL if there is no bundle */
	const char *dirs;   /* separated by colons; they need not exist */
	struct err problem; /* if `code` is set, why nothing may be trusted, and the remedy */
};

/*
 * Searches on every call, so that certificates can be installed while a process runs. `file` and
 * `dirs` replace the distribution's paths unless they are NULL or empty; `ret` then points to them.
 */
void ca_store_find_at(const char *file, const char *dirs, struct ca_store *ret);
/* Like ca_store_find_at(), with the values of CA_FILE_VARIABLE and CA_DIR_VARIABLE. */
void ca_store_find(struct ca_store *ret);
/* Appends the store's problem, if it has one, to an error about an untrusted certificate. */
int ca_store_explain(const struct ca_store *store, int code, struct err *e);
