/*
 * The release files that are sent to hosts. See release.h.
 */
#include "cli/provision/release.h"

#include <dirent.h>
#include <fcntl.h>
#include <libgen.h>
#include <stdio.h>
#include <string.h>

#include "base/crypt/crypto.h"
#include "base/file.h"
#include "base/limits/provision.h"
#include "base/spawn.h"
#include "base/version.h"

#define TARBALL_NAME "shoal-%s-linux-%s.tar.gz"
#define CHECKSUMS "SHA256SUMS"
#define USE_TARBALLS "name a directory of release tarballs with --release"

#if defined(__aarch64__)
#define OWN_ARCH RELEASE_ARM64
#else
#define OWN_ARCH RELEASE_AMD64
#endif

static const struct {
	const char *name, *machine;
} arches[RELEASE_ARCHES] = {
	[RELEASE_AMD64] = {"amd64", "x86_64"},
	[RELEASE_ARM64] = {"arm64", "aarch64"},
};

int release_compare(const struct release *r, const char *version)
{
	return strverscmp(r->version, str_or_empty(version));
}

/* Returns the version in the name of a server's tarball, or NULL. The caller frees it. */
static char *tarball_version(const char *name)
{
	const char *prefix = "shoal-", *end = strstr(name, "-linux-");
	auto_free char *version = NULL;
	size_t n = strlen(prefix);

	if (strncmp(name, prefix, n) != 0 || name[n] < '0' || name[n] > '9' || !end)
		return NULL;
	version = xstrndup(name + n, (size_t)(end - name) - n);
	for (size_t i = 0; i < RELEASE_ARCHES; i++) {
		auto_free char *expected = xasprintf(TARBALL_NAME, version, arches[i].name);

		if (strcmp(name, expected) == 0)
			return TAKE_PTR(version);
	}
	return NULL;
}

static int tarballs_open(struct release *r, const char *path, struct err *e)
{
	DIR *dir = opendir(path);
	const struct dirent *entry;

	if (!dir)
		return err_sys(e, "cannot read the directory of release tarballs %s", path);
	while ((entry = readdir(dir))) {
		auto_free char *version = tarball_version(entry->d_name);

		if (version && (!r->version || release_compare(r, version) < 0))
			str_set(&r->version, version);
	}
	(void)closedir(dir);
	r->dir = xstrdup(path);
	if (!r->version)
		return err_set(e, -ENOENT, "%s has no file named " TARBALL_NAME "; " USE_TARBALLS,
			       path, "VERSION", "ARCH");
	return 0;
}

static int own_tree_open(struct release *r, struct err *e)
{
	auto_free char *program = realpath("/proc/self/exe", NULL), *installer = NULL;

	if (!program)
		return err_sys(e, "cannot find this program's release");
	r->dir = xstrdup(dirname(dirname(program)));
	r->is_tree = true;
	r->version = xstrdup(build_version);
	installer = xasprintf("%s/install.sh", r->dir);
	if (access(installer, F_OK) < 0)
		return err_set(e, -ENOENT,
			       "cannot find a release to send: this program is not part of one, "
			       "because %s does not exist; " USE_TARBALLS,
			       installer);
	return 0;
}

int release_open(struct release *r, const char *dir, struct err *e)
{
	*r = (struct release){0};
	return dir ? tarballs_open(r, dir, e) : own_tree_open(r, e);
}

void release_done(struct release *r)
{
	free(r->dir);
	free(r->version);
	for (size_t i = 0; i < RELEASE_ARCHES; i++)
		buf_done(&r->archives[i]);
	*r = (struct release){0};
}

/* Returns whether the output of sha256sum lists the file `name` with this content. */
static bool checksums_have(char *lines, const char *name, const struct buf *content)
{
	uint8_t digest[SHA256_LEN];
	char hex[2 * SHA256_LEN + 1];
	const char *line;

	crypto_sha256(content->p, content->len, digest);
	for (size_t i = 0; i < SHA256_LEN; i++)
		(void)snprintf(hex + 2 * i, 3, "%02x", digest[i]);
	while ((line = strsep(&lines, "\r\n"))) {
		if (strncasecmp(line, hex, strlen(hex)) != 0)
			continue;
		line += strlen(hex);
		if (strcmp(line + strspn(line, " *./"), name) == 0)
			return true;
	}
	return false;
}

static int tarball_read(const struct release *r, enum release_arch arch, struct buf *ret,
			struct err *e)
{
	auto_free char *name = xasprintf(TARBALL_NAME, r->version, arches[arch].name);
	auto_free char *path = xasprintf("%s/%s", r->dir, name);
	auto_free char *sums_path = xasprintf("%s/" CHECKSUMS, r->dir);
	auto_buf sums = BUF_INIT(LIMIT_PROVISION_OUTPUT);
	int rc = file_read_at(AT_FDCWD, path, ret);

	if (rc == -EMSGSIZE)
		return err_set(e, rc, "cannot read %s: a release has at most %u MiB", path,
			       LIMIT_PROVISION_RELEASE >> 20);
	if (rc < 0)
		return err_code(e, rc, "cannot read the release for %s hosts, %s",
				arches[arch].name, path);
	rc = file_read_at(AT_FDCWD, sums_path, &sums);
	if (rc < 0)
		return rc == -ENOENT ? 0 : err_code(e, rc, "cannot read %s", sums_path);
	if (!checksums_have(sums.p, name, ret))
		return err_set(e, -EBADMSG,
			       "cannot verify %s: " CHECKSUMS " has another checksum for it, or "
			       "none; copy both files again",
			       path);
	return 0;
}

static int own_tree_pack(const struct release *r, struct buf *ret, struct err *e)
{
	const struct spawn s = {
		.argv = (const char *[]){"tar", "-czf", "-", "-C", r->dir, ".", NULL},
		.stdio = {SPAWN_KEEP, SPAWN_NULL, SPAWN_KEEP},
		.flags = SPAWN_INHERIT};
	int rc = spawn_run(&s, SPAWN_NO_TIMEOUT, ret, NULL);

	if (rc != 0)
		return err_set(e, rc < 0 ? rc : -EIO,
			       "cannot pack the release in %s with tar and gzip: %s; " USE_TARBALLS,
			       r->dir, rc < 0 ? strerror(-rc) : "tar failed");
	return 0;
}

static int archive_load(struct release *r, enum release_arch arch, struct err *e)
{
	struct buf *archive = &r->archives[arch];
	int rc;

	if (r->is_tree && arch != OWN_ARCH)
		return err_set(e, -ENOEXEC,
			       "the host needs the release for %s, but this program's is for "
			       "%s; " USE_TARBALLS,
			       arches[arch].name, arches[OWN_ARCH].name);
	*archive = BUF_INIT(LIMIT_PROVISION_RELEASE);
	rc = r->is_tree ? own_tree_pack(r, archive, e) : tarball_read(r, arch, archive, e);
	if (rc < 0)
		buf_done(archive);
	return rc;
}

int release_archive(struct release *r, const char *machine, const struct buf **ret, struct err *e)
{
	for (enum release_arch i = 0; i < RELEASE_ARCHES; i++) {
		if (strcmp(machine, arches[i].machine) != 0 && strcmp(machine, arches[i].name) != 0)
			continue;
		*ret = &r->archives[i];
		return r->archives[i].len ? 0 : archive_load(r, i, e);
	}
	return err_set(
		e, -ENOEXEC,
		"there is no release for the architecture \"%.40s\"; Shoal runs on amd64 and "
		"arm64",
		machine);
}
