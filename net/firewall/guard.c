/*
 * The record that IP forwarding was enabled by this daemon.
 *
 * The file contains the namespace's inode number and the boot ID, and is valid only while both
 * match.
 */
#include "net/firewall/guard.h"

#include <fcntl.h>
#include <inttypes.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/file.h"
#include "base/limits/network/network.h"
#include "base/mem.h"
#include "net/firewall/exemptions.h"
#include "net/firewall/foreign_firewall.h"

#define GUARD_TEXT_MAX 256

/*
 * The name cannot clash with an overlay's ID. AF_UNSPEC gives the file name that older daemons
 * wrote, which covers both families.
 */
static char *path_of(const struct net_host *h, uint8_t family)
{
	const char *end = family == AF_INET ? "4" : family == AF_INET6 ? "6" : "";

	return h->netns_dir ? xasprintf("%s/forward-guard%s", h->netns_dir, end) : NULL;
}

static char *namespace_identity(void)
{
	auto_buf boot = BUF_INIT(GUARD_TEXT_MAX);
	struct stat st;

	if (file_read_at(AT_FDCWD, "/proc/sys/kernel/random/boot_id", &boot) < 0 ||
	    stat("/proc/thread-self/ns/net", &st) < 0)
		return NULL;
	return xasprintf("%" PRIuMAX " %s", (uintmax_t)st.st_ino, buf_text(&boot));
}

static char *routers_path(const struct net_host *h)
{
	return h->netns_dir ? xasprintf("%s/forward-routers", h->netns_dir) : NULL;
}

static void record_write(const struct net_host *h, const char *path, const char *text)
{
	auto_close int fd = -1;

	if (!path || !text || dir_make(h->netns_dir, 0700, NULL) < 0)
		return;
	/* Write in place: a partial file does not match, and a crash leaves no temporary file. */
	fd = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC | O_NOFOLLOW, 0600);
	if (fd >= 0)
		(void)file_write_fd(fd, text, strlen(text));
}

void guard_keep(const struct net_host *h, uint8_t family)
{
	auto_free char *path = path_of(h, family), *text = namespace_identity();

	record_write(h, path, text);
}

void guard_forget(const struct net_host *h)
{
	static const uint8_t families[] = {AF_UNSPEC, AF_INET, AF_INET6};
	auto_free char *routers = routers_path(h);

	if (routers)
		(void)unlink(routers);
	for (size_t i = 0; i < ARRAY_LEN(families); i++) {
		auto_free char *path = path_of(h, families[i]);

		if (path)
			(void)unlink(path);
	}
}

static bool is_written(const struct net_host *h, uint8_t family)
{
	auto_free char *path = path_of(h, family), *text = NULL;
	auto_buf kept = BUF_INIT(GUARD_TEXT_MAX);

	if (!path || file_read_at(AT_FDCWD, path, &kept) < 0)
		return false;
	text = namespace_identity();
	return text && strcmp(buf_text(&kept), text) == 0;
}

bool guard_is_kept(const struct net_host *h, uint8_t family)
{
	return is_written(h, family) || is_written(h, AF_UNSPEC);
}

void guard_release(const struct net_host *h, uint8_t family)
{
	auto_free char *own = path_of(h, family), *both = path_of(h, AF_UNSPEC);

	if (!own || !both)
		return;
	if (is_written(h, AF_UNSPEC))
		guard_keep(h, family == AF_INET ? AF_INET6 : AF_INET);
	(void)unlink(both);
	(void)unlink(own);
}

void guard_exemptions(const struct net_host *h, struct strs *ret)
{
	static const uint8_t families[] = {AF_INET, AF_INET6};

	for (size_t i = 0; i < ARRAY_LEN(families); i++) {
		auto_buf rules = BUF_INIT(LIMIT_NFT_SCRIPT);

		if (guard_is_kept(h, families[i]) && net_foreign_rules(families[i], &rules) == 0)
			net_exemptions_parse(buf_text(&rules), families[i], ret);
	}
}

/* The names follow the text that identifies the namespace and the boot. */
void guard_routers_keep(const struct net_host *h, const char *names)
{
	auto_free char *path = routers_path(h), *identity = namespace_identity();
	auto_free char *text = identity ? xasprintf("%s%s", identity, names) : NULL;

	record_write(h, path, text);
}

char *guard_routers(const struct net_host *h)
{
	auto_free char *path = routers_path(h), *identity = namespace_identity();
	auto_buf kept = BUF_INIT(LIMIT_NFT_SCRIPT);

	if (!path || !identity || file_read_at(AT_FDCWD, path, &kept) < 0 ||
	    strncmp(buf_text(&kept), identity, strlen(identity)) != 0)
		return NULL;
	return xstrdup(buf_text(&kept) + strlen(identity));
}
