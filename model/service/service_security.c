/*
 * Security options and the size of /dev/shm. See service_security.h.
 */
#include "model/service/service_security.h"

#include <string.h>

#include "base/limits/daemon.h"
#include "base/mem.h"
#include "base/text/encoding.h"

/* Returns the option's value, which may be empty, or NULL if the option has another key. */
static const char *security_value(const char *option, const char *key)
{
	size_t n = strcspn(option, "=:");

	return n == strlen(key) && strncmp(option, key, n) == 0 ? option + n + !!option[n] : NULL;
}

static int security_refuse(const char *option, struct err *e)
{
	return err_set(e, -EINVAL,
		       "the security option \"%.100s\" is not supported for services: use "
		       "no-new-privileges, seccomp=FILE, seccomp=unconfined or apparmor=unconfined",
		       option);
}

static struct privileges *privileges_of(struct container_spec *c)
{
	if (!c->privileges)
		c->privileges = xcalloc(1, sizeof *c->privileges);
	return c->privileges;
}

const char *service_security_profile(const char *option)
{
	const char *value = security_value(option, "seccomp");

	return str_is_set(value) && strcmp(value, "unconfined") != 0 &&
			       strcmp(value, "builtin") != 0
		       ? value
		       : NULL;
}

static int seccomp_set(struct container_spec *c, const char *option,
		       const struct profile_reader *reader, struct err *e)
{
	const char *path = service_security_profile(option);
	auto_buf profile = BUF_INIT(LIMIT_JSON_BODY);
	struct seccomp_opts opts = {0};

	if (path && (reader->read(reader->arg, path, &profile, e) < 0 ||
		     encoding_to_utf8(path, &profile, e) < 0))
		return err_wrap(e, "cannot read the seccomp profile %.255s", path);
	opts.mode = xstrdup(path                           ? "custom"
			    : strstr(option, "unconfined") ? "unconfined"
							   : "default");
	if (profile.len)
		opts.profile =
			(struct bytes){.p = xmemdup(profile.p, profile.len), .n = profile.len};
	table_free(&seccomp_opts_table, privileges_of(c)->seccomp);
	c->privileges->seccomp = xmemdup(&opts, sizeof opts);
	return 0;
}

static void apparmor_set(struct container_spec *c, const char *mode)
{
	struct apparmor_opts opts = {.mode = xstrdup(mode)};

	table_free(&apparmor_opts_table, privileges_of(c)->apparmor);
	c->privileges->apparmor = xmemdup(&opts, sizeof opts);
}

int service_security_add(struct container_spec *c, const char *option,
			 const struct profile_reader *reader, struct err *e)
{
	const char *no_new = security_value(option, "no-new-privileges");
	const char *apparmor = str_or_empty(security_value(option, "apparmor"));

	if (str_is_set(security_value(option, "seccomp")))
		return seccomp_set(c, option, reader, e);
	if (no_new && (!*no_new || strcmp(no_new, "true") == 0 || strcmp(no_new, "false") == 0))
		privileges_of(c)->no_new_privileges = strcmp(no_new, "false") != 0;
	else if (strcmp(apparmor, "unconfined") == 0)
		apparmor_set(c, "disabled");
	else if (strcmp(apparmor, "docker-default") == 0)
		apparmor_set(c, "default");
	else if (strcmp(str_or_empty(security_value(option, "label")), "disable") != 0)
		return security_refuse(option, e); /* tasks never have SELinux labels */
	return 0;
}

int service_security_remove(struct container_spec *c, const char *option, struct err *e)
{
	if (security_value(option, "no-new-privileges"))
		privileges_of(c)->no_new_privileges = false;
	else if (security_value(option, "seccomp"))
		table_free(&seccomp_opts_table, TAKE_PTR(privileges_of(c)->seccomp));
	else if (security_value(option, "apparmor"))
		table_free(&apparmor_opts_table, TAKE_PTR(privileges_of(c)->apparmor));
	else
		return security_refuse(option, e);
	return 0;
}

int service_shm_set(struct container_spec *c, int64_t bytes, struct err *e)
{
	size_t at = 0;
	struct mount *m;

	while (at < c->mounts.n &&
	       strcmp(str_or_empty(c->mounts.v[at].target), SERVICE_SHM_PATH) != 0)
		at++;
	if (at == c->mounts.n)
		*LIST_ADD(&c->mounts) = (struct mount){.type = xstrdup("tmpfs"),
						       .target = xstrdup(SERVICE_SHM_PATH)};
	m = &c->mounts.v[at];
	if (strcmp(str_or_empty(m->type), "tmpfs") != 0)
		return err_set(e, -EINVAL,
			       "cannot set the size of " SERVICE_SHM_PATH
			       ", because the service has another mount there");
	if (!bytes) {
		table_done(&mount_table, m);
		memmove(m, m + 1, (--c->mounts.n - at) * sizeof *m);
		return 0;
	}
	if (!m->tmpfs)
		m->tmpfs = xcalloc(1, sizeof *m->tmpfs);
	m->tmpfs->size_bytes = bytes;
	if (!m->tmpfs->mode)
		m->tmpfs->mode = 01777;
	return 0;
}
