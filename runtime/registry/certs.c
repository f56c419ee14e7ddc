/*
 * The certificates in certs.d. See certs.h.
 */
#include "runtime/registry/certs.h"

#include <dirent.h>
#include <fcntl.h>
#include <string.h>
#include <unistd.h>

#include "base/file.h"
#include "runtime/registry/settings.h"

#define CA_MAX (4u << 20) /* bytes of the CA certificates for one request */

static int authority_add(struct registry_certs *c, const char *path, struct err *e)
{
	auto_buf text = BUF_INIT(CA_MAX);
	int rc = file_read_at(AT_FDCWD, path, &text);

	/* As in dockerd, a file without a certificate is ignored. */
	if (rc == 0 && strstr(buf_text(&text), "CERTIFICATE-----"))
		rc = buf_addf(&c->authorities, "%s\n", text.p);
	return rc < 0 ? err_set(e, -EINVAL, "cannot load the CA certificate %s: %s", path,
				strerror(-rc))
		      : 0;
}

/* Checks that a client certificate has both its files. `stem` is their path without the suffix. */
static int client_add(struct registry_certs *c, const char *stem, struct err *e)
{
	auto_free char *cert = xasprintf("%s.cert", stem), *key = xasprintf("%s.key", stem);

	if (access(key, F_OK) < 0)
		return err_set(e, -EINVAL,
			       "missing key %s for the client certificate: add it, or use the "
			       "suffix .crt if this is a CA certificate",
			       key);
	if (access(cert, F_OK) < 0)
		return err_set(e, -EINVAL, "missing client certificate %s for the key beside it",
			       cert);
	if (!c->cert) {
		c->cert = TAKE_PTR(cert);
		c->key = TAKE_PTR(key);
	}
	return 0;
}

static int file_add(struct registry_certs *c, const char *dir, const char *name, struct err *e)
{
	auto_free char *path = xasprintf("%s/%s", dir, name);
	char *dot = strrchr(path, '.');

	if (dot && strcmp(dot, ".crt") == 0)
		return authority_add(c, path, e);
	if (!dot || (strcmp(dot, ".cert") != 0 && strcmp(dot, ".key") != 0))
		return 0;
	*dot = '\0';
	return client_add(c, path, e);
}

static int directory_add(struct registry_certs *c, const char *root, const char *name,
			 const char *suffix, struct err *e)
{
	auto_free char *dir = xasprintf("%s/%s%s", root, name, suffix);
	auto_free struct dirent **files = NULL;
	int rc = 0, n = scandir(dir, &files, NULL, alphasort);

	for (int i = 0; i < n; i++) {
		if (rc == 0)
			rc = file_add(c, dir, files[i]->d_name, e);
		free(files[i]);
	}
	return rc;
}

static int origin_add(struct registry_certs *c, const char *root, const struct origin *o,
		      struct err *e)
{
	int rc;

	if (!*o->name || *o->name == '.')
		return 0;
	rc = directory_add(c, root, o->name, "", e);
	if (rc == 0 && o->tls && origin_has_default_port(o))
		rc = directory_add(c, root, o->name, ":443", e);
	if (rc == 0 && strcmp(o->name, REGISTRY_HUB_HOST) == 0)
		rc = directory_add(c, root, REGISTRY_HUB, "", e);
	return rc;
}

int registry_certs_load(const char *root, const struct origin *target,
			const struct origin *registry, struct registry_certs *ret, struct err *e)
{
	int rc;

	*ret = (struct registry_certs){.authorities = BUF_INIT(CA_MAX)};
	if (!target->tls)
		return 0;
	rc = origin_add(ret, root, target, e);
	return rc < 0 || origin_equal(target, registry) ? rc : origin_add(ret, root, registry, e);
}

void registry_certs_done(struct registry_certs *c)
{
	buf_done(&c->authorities);
	free(c->cert);
	free(c->key);
}
