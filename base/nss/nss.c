/*
 * The built-in NSS sources, and getent(1) for the others. See nss.h.
 */
#include "base/nss/nss.h"

#include <fcntl.h>
#include <grp.h>
#include <nss.h>
#include <string.h>

#include "base/file.h"
#include "base/limits/daemon.h"
#include "base/limits/nss.h"
#include "base/spawn.h"

#define BLANKS " \t\r"

/* Whether nss_restrict() has left out a source of these databases. */
static bool hosts_have_modules, groups_have_modules;

/* ---- nsswitch.conf ---- */

/* Returns a copy of the sources and actions that `config` lists for a database, or NULL. */
static char *sources_of(const char *config, const char *database)
{
	size_t n = strlen(database);

	for (const char *at = config; *at; at += strcspn(at, "\n")) {
		at += strspn(at, BLANKS "\n");
		if (strncmp(at, database, n) == 0 && at[n + strspn(at + n, BLANKS)] == ':') {
			at = strchr(at, ':') + 1;
			return xstrndup(at, strcspn(at, "#\n"));
		}
	}
	return NULL;
}

/* Keeps the built-in sources of a database, in the host's order. Returns true if it has others. */
static bool database_restrict(const char *config, const char *database, const char *by_default)
{
	auto_free char *listed = sources_of(config, database);
	auto_buf kept = BUF_INIT(LIMIT_FILE_SMALL);
	bool others = false;

	for (const char *at = listed ? listed : by_default; *(at += strspn(at, BLANKS));) {
		size_t n = strcspn(at, *at == '[' ? "]" : BLANKS "[");

		if (*at == '[') /* an action, such as [NOTFOUND=return] */
			n += at[n] == ']';
		else if ((n == 5 && strncmp(at, "files", n) == 0) ||
			 (n == 3 && strncmp(at, "dns", n) == 0))
			(void)buf_addf(&kept, "%.*s ", (int)n, at);
		else
			others = true;
		at += n;
	}
	(void)__nss_configure_lookup(database, kept.len ? kept.p : "files");
	return others;
}

void nss_restrict(void)
{
	static const char *const files_only[] = {"initgroups", "networks", "passwd",
						 "protocols",  "services", "shadow"};
	auto_buf config = BUF_INIT(LIMIT_FILE_SMALL);

	(void)file_read_at(AT_FDCWD, "/etc/nsswitch.conf", &config);
	hosts_have_modules = database_restrict(buf_text(&config), "hosts", "files dns");
	groups_have_modules = database_restrict(buf_text(&config), "group", "files");
	for (size_t i = 0; i < ARRAY_LEN(files_only); i++)
		(void)__nss_configure_lookup(files_only[i], "files");
}

/* ---- getent ---- */

/* Stores the start of getent's output, which is empty for an unknown key. Returns 0 or -errno. */
static int getent(const char *database, const char *key, char ret[LIMIT_GETENT_BYTES])
{
	const struct spawn s = {.argv = (const char *[]){"getent", database, key, NULL},
				.envp = (const char *[]){NULL},
				.stdio = {SPAWN_NULL, SPAWN_NULL, SPAWN_NULL}};
	auto_buf output = BUF_INIT(LIMIT_GETENT_BYTES - 1);
	/* A key that begins with a dash would be taken for an option. */
	int rc = *key == '-' ? 0 : spawn_run(&s, LIMIT_GETENT_MS, &output, NULL);

	memcpy(ret, buf_text(&output), output.len + 1);
	return rc < 0 && rc != -EMSGSIZE ? rc : 0; /* a group's list of members can be longer */
}

/* ---- Hosts ---- */

int nss_getaddrinfo_finish(int result, const char *name, const char *service,
			   const struct addrinfo *hints, struct addrinfo **ret)
{
	struct addrinfo numeric = hints ? *hints : (struct addrinfo){0}, *all = NULL, **tail = &all;
	char output[LIMIT_GETENT_BYTES];
	const char *previous = "";

	if ((result != EAI_NONAME && result != EAI_NODATA && result != EAI_AGAIN) || !name ||
	    (numeric.ai_flags & AI_NUMERICHOST) || !hosts_have_modules ||
	    getent("ahosts", name, output) < 0)
		return result;
	numeric.ai_flags |= AI_NUMERICHOST;
	/* Each address has one line for each socket type. glibc frees a list entry by entry. */
	for (char *line = output, *end; (end = strchr(line, '\n')); line = end + 1) {
		line[strcspn(line, BLANKS "\n")] = '\0';
		if (strcmp(line, previous) != 0 && getaddrinfo(line, service, &numeric, tail) == 0)
			while (*tail)
				tail = &(*tail)->ai_next;
		previous = line;
	}
	if (!all)
		return result;
	*ret = all;
	return 0;
}

int nss_getaddrinfo(const char *name, const char *service, const struct addrinfo *hints,
		    struct addrinfo **ret)
{
	return nss_getaddrinfo_finish(getaddrinfo(name, service, hints, ret), name, service, hints,
				      ret);
}

/* ---- Groups ---- */

/* Reads the ID from "NAME:PASSWORD:ID:MEMBERS". */
static bool group_parse(char *line, gid_t *ret)
{
	unsigned long id;
	char *end;

	(void)strsep(&line, ":");
	(void)strsep(&line, ":");
	if (!line)
		return false;
	id = strtoul(line, &end, 10);
	if (end == line || *end != ':' || id >= (gid_t)-1)
		return false;
	*ret = (gid_t)id;
	return true;
}

int nss_group_find(const char *name, gid_t *ret, struct err *e)
{
	auto_free char *members = xmalloc(LIMIT_FILE_SMALL);
	char output[LIMIT_GETENT_BYTES] = "";
	struct group group, *found = NULL;
	int rc;

	if (getgrnam_r(name, &group, members, LIMIT_FILE_SMALL, &found) == 0 && found) {
		*ret = found->gr_gid;
		return 0;
	}
	rc = groups_have_modules ? getent("group", name, output) : 0;
	if (rc < 0)
		return err_set(e, -ENOENT,
			       "the group %s is not in /etc/group, and `getent group` failed: %s; "
			       "give the group's numeric ID",
			       name, strerror(-rc));
	if (group_parse(output, ret))
		return 0;
	return err_set(e, -ENOENT,
		       "there is no group %s on this host; create it with groupadd, or give a "
		       "numeric ID",
		       name);
}
