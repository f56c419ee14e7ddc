/*
 * The built-in NSS sources, and getent(1) for the others. See nss.h.
 */
#include "base/nss/nss.h"

#include <fcntl.h>
#include <grp.h>
#include <nss.h>
#include <poll.h>
#include <signal.h>
#include <spawn.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/file.h"
#include "base/limits/daemon.h"
#include "base/limits/nss.h"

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

static int getent_spawn(const char *database, const char *key, int out, pid_t *ret)
{
	char *const argv[] = {(char *)"getent", (char *)database, (char *)key, NULL};
	char *const envp[] = {NULL};
	posix_spawn_file_actions_t actions;
	int rc;

	posix_spawn_file_actions_init(&actions);
	posix_spawn_file_actions_adddup2(&actions, out, STDOUT_FILENO);
	posix_spawn_file_actions_addopen(&actions, STDIN_FILENO, "/dev/null", O_RDONLY, 0);
	posix_spawn_file_actions_addopen(&actions, STDERR_FILENO, "/dev/null", O_WRONLY, 0);
	posix_spawn_file_actions_addclosefrom_np(&actions, STDERR_FILENO + 1);
	rc = posix_spawnp(ret, argv[0], &actions, NULL, argv, envp);
	posix_spawn_file_actions_destroy(&actions);
	return -rc;
}

/* Reads until the output ends or `ret` is full. A group's list of members can be much longer. */
static int getent_read(int in, char ret[LIMIT_GETENT_BYTES])
{
	uint64_t end = clock_mono_ms() + LIMIT_GETENT_MS;

	for (size_t len = 0; len < LIMIT_GETENT_BYTES - 1;) {
		struct pollfd readable = {.fd = in, .events = POLLIN};
		uint64_t now = clock_mono_ms();
		ssize_t n;

		if (now >= end)
			return -ETIMEDOUT;
		if (poll(&readable, 1, (int)(end - now)) <= 0)
			continue;
		n = read(in, ret + len, LIMIT_GETENT_BYTES - 1 - len);
		if (n <= 0)
			return n < 0 ? -errno : 0;
		len += (size_t)n;
		ret[len] = '\0';
	}
	return 0;
}

/* Stores the start of getent's output, which is empty for an unknown key. Returns 0 or -errno. */
static int getent(const char *database, const char *key, char ret[LIMIT_GETENT_BYTES])
{
	int ends[2], rc;
	pid_t pid = 0;

	*ret = '\0';
	if (*key == '-') /* it would be taken for an option */
		return 0;
	if (pipe2(ends, O_CLOEXEC) < 0)
		return -errno;
	rc = getent_spawn(database, key, ends[1], &pid);
	close(ends[1]);
	if (rc == 0) {
		rc = getent_read(ends[0], ret);
		(void)kill(pid, SIGKILL);
		while (waitpid(pid, NULL, 0) < 0 && errno == EINTR)
			;
	}
	close(ends[0]);
	return rc;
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
