/*
 * The certificates in certs.d. See certs.h.
 */
#include "runtime/registry/http/certs.h"

#include <dirent.h>
#include <fcntl.h>
#include <string.h>
#include <unistd.h>

#include "base/file.h"
#include "runtime/registry/policy/settings.h"

#define CA_MAX (4u << 20) /* bytes of the CA certificates for one request */

void registry_certs_trust(struct registry_certs *c, const char *path)
{
	auto_buf text = BUF_INIT(CA_MAX);
	int rc = file_read_at(AT_FDCWD, path, &text);

	/* As in dockerd, a file without a certificate is ignored. */
	if (rc == 0 && strstr(buf_text(&text), "CERTIFICATE-----"))
		rc = buf_addf(&c->authorities, "%s\n", text.p);
	if (rc < 0)
		(void)err_code(&c->skipped, rc, "cannot load the CA certificate %s", path);
}

/* Uses the first client certificate that has both files. `stem` is their path without suffix. */
static void client_add(struct registry_certs *c, const char *stem)
{
	auto_free char *cert = xasprintf("%s.cert", stem), *key = xasprintf("%s.key", stem);

	if (access(key, F_OK) < 0) {
		(void)err_set(&c->skipped, -ENOENT,
			      "missing key %s (a CA certificate needs the suffix .crt)", key);
	} else if (access(cert, F_OK) < 0) {
		(void)err_set(&c->skipped, -ENOENT, "missing client certificate %s", cert);
	} else if (!c->cert) {
		c->cert = TAKE_PTR(cert);
		c->key = TAKE_PTR(key);
	}
}

static void file_add(struct registry_certs *c, const char *dir, const char *name)
{
	auto_free char *path = xasprintf("%s/%s", dir, name);
	char *dot = strrchr(path, '.');

	if (dot && strcmp(dot, ".crt") == 0) {
		registry_certs_trust(c, path);
	} else if (dot && (strcmp(dot, ".cert") == 0 || strcmp(dot, ".key") == 0)) {
		*dot = '\0';
		client_add(c, path);
	}
}

static void directory_add(struct registry_certs *c, const char *root, const char *name,
			  const char *suffix)
{
	auto_free char *dir = xasprintf("%s/%s%s", root, name, suffix);
	auto_free struct dirent **files = NULL;
	int n = scandir(dir, &files, NULL, alphasort);

	for (int i = 0; i < n; i++) {
		file_add(c, dir, files[i]->d_name);
		free(files[i]);
	}
}

static void origin_add(struct registry_certs *c, const char *root, const struct origin *o)
{
	if (!*o->name || *o->name == '.')
		return;
	directory_add(c, root, o->name, "");
	if (o->tls && origin_has_default_port(o))
		directory_add(c, root, o->name, ":443");
	if (strcmp(o->name, REGISTRY_HUB_HOST) == 0)
		directory_add(c, root, REGISTRY_HUB, "");
}

void registry_certs_load(const char *root, const struct origin *target,
			 const struct origin *registry, struct registry_certs *ret)
{
	*ret = (struct registry_certs){.authorities = BUF_INIT(CA_MAX)};
	if (!target->tls)
		return;
	origin_add(ret, root, target);
	if (!origin_equal(target, registry))
		origin_add(ret, root, registry);
}

void registry_certs_done(struct registry_certs *c)
{
	buf_done(&c->authorities);
	free(c->cert);
	free(c->key);
}
