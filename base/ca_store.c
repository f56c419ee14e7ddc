/*
 * The paths of the distributions' CA certificates. See ca_store.h.
 */
#include "base/ca_store.h"

#include <fcntl.h>
#include <string.h>
#include <unistd.h>

#include "base/mem.h"

#define DIRECTORIES "/etc/ssl/certs:/etc/pki/tls/certs"

static const char *const bundles[] = {
	"/etc/ssl/certs/ca-certificates.crt",                /* Debian, Ubuntu, Alpine, Arch */
	"/etc/pki/tls/certs/ca-bundle.crt",                  /* RHEL, Fedora */
	"/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem", /* the same, without that link */
	"/etc/ssl/ca-bundle.pem",                            /* SUSE */
	"/etc/ssl/cert.pem",                                 /* Alpine, Arch */
};

/* Returns NULL for a readable file that is not empty, and otherwise the reason. */
static const char *bundle_check(const char *path)
{
	auto_close int fd = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
	char first;
	ssize_t n = fd < 0 ? -1 : pread(fd, &first, 1, 0);

	if (n < 0)
		return strerror(errno);
	return n == 0 ? "it is empty" : NULL;
}

void ca_store_find_at(const char *file, const char *dirs, struct ca_store *ret)
{
	*ret = (struct ca_store){.dirs = str_is_set(dirs) ? dirs : DIRECTORIES};
	if (str_is_set(file)) {
		const char *why = bundle_check(file);

		if (why)
			(void)err_set(&ret->problem, -ENOENT,
				      "cannot use " CA_FILE_VARIABLE
				      "=%.120s: %s; correct or unset it",
				      file, why);
		else
			ret->file = file;
		return;
	}
	for (size_t i = 0; !ret->file && i < ARRAY_LEN(bundles); i++)
		if (!bundle_check(bundles[i]))
			ret->file = bundles[i];
	if (!ret->file && !str_is_set(dirs))
		(void)err_set(&ret->problem, -ENOENT,
			      "this host has no bundle of CA certificates; install the package "
			      "ca-certificates, or set " CA_FILE_VARIABLE);
}

void ca_store_find(struct ca_store *ret)
{
	ca_store_find_at(getenv(CA_FILE_VARIABLE), getenv(CA_DIR_VARIABLE), ret);
}

int ca_store_explain(const struct ca_store *store, int code, struct err *e)
{
	if (e && store->problem.code) {
		const struct err untrusted = *e;

		return err_set(e, code, "%.300s; %.208s", untrusted.msg, store->problem.msg);
	}
	return code;
}
