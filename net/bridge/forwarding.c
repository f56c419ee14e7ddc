/*
 * Enables IP forwarding and maintains the forward guard. See forwarding.h.
 */
#include "net/bridge/forwarding.h"

#include <dirent.h>
#include <fcntl.h>
#include <pthread.h>
#include <string.h>
#include <sys/inotify.h>

#include "base/file.h"
#include "base/limits/network/network.h"
#include "base/log.h"
#include "net/bridge/ruleset.h"
#include "net/firewall/guard.h"
#include "net/kernel/capacity.h"
#include "net/kernel/drift.h"
#include "net/kernel/netns.h"

/* The first two are indexed by family. The third is another name for the first. */
static const struct {
	const char *path;
	uint8_t family;
} sysctls[FORWARD_SYSCTLS] = {
	{"ipv4/ip_forward", AF_INET},
	{"ipv6/conf/all/forwarding", AF_INET6},
	{"ipv4/conf/all/forwarding", AF_INET},
};

/* Serializes changes of the guard, and keeps our own writes from being taken for another's. */
static pthread_mutex_t forward_lock = PTHREAD_MUTEX_INITIALIZER;

static const char *sysctl_of(uint8_t family)
{
	return sysctls[family == AF_INET6].path;
}

/* ---- Watching the sysctls ---- */

int net_forward_watch_open(struct net_forward_watch *w, struct err *e)
{
	int rc = 0;

	*w = (struct net_forward_watch){.fd = inotify_init1(IN_NONBLOCK | IN_CLOEXEC)};
	if (w->fd < 0)
		rc = err_sys(e, "cannot watch the sysctls for IP forwarding with inotify");
	for (size_t i = 0; i < FORWARD_SYSCTLS; i++) {
		auto_free char *path = xasprintf(NET_SYSCTL_DIR "/%s", sysctls[i].path);

		w->sysctls[i].fd = open(path, O_RDONLY | O_CLOEXEC);
		w->sysctls[i].watch = inotify_add_watch(w->fd, path, IN_MODIFY);
	}
	return rc;
}

void net_forward_watch_close(struct net_forward_watch *w)
{
	fd_close_at(&w->fd);
	for (size_t i = 0; i < FORWARD_SYSCTLS; i++)
		fd_close_at(&w->sysctls[i].fd);
	strs_done(&w->exemptions);
}

/* Returns whether one of the family's sysctls was written since the last call. */
static bool writes_take(struct net_forward_watch *w, uint8_t family)
{
	struct inotify_event event; /* an event for a file has no name */
	bool written = false;

	while (read(w->fd, &event, sizeof event) == sizeof event)
		for (size_t i = 0; i < FORWARD_SYSCTLS; i++)
			w->sysctls[i].written |=
				event.wd == w->sysctls[i].watch && (event.mask & IN_MODIFY);
	for (size_t i = 0; i < FORWARD_SYSCTLS; i++) {
		if (sysctls[i].family != family)
			continue;
		written |= w->sysctls[i].written;
		w->sysctls[i].written = false;
	}
	return written;
}

/* ---- Router advertisements ---- */

/*
 * With forwarding on, the kernel ignores router advertisements unless accept_ra is 2. The host
 * would then lose the IPv6 default route that it learned from them.
 */
static int routers_keep(const struct net_host *h, struct err *e)
{
	auto_buf names = BUF_INIT(LIMIT_NFT_SCRIPT);
	DIR *dir = opendir(NET_SYSCTL_DIR "/ipv6/conf");
	const struct dirent *d;
	int rc = 0;

	while (dir && rc == 0 && (d = readdir(dir))) {
		auto_free char *forwarding = xasprintf("ipv6/conf/%s/forwarding", d->d_name);
		auto_free char *accept_ra = xasprintf("ipv6/conf/%s/accept_ra", d->d_name);

		/* An interface that forwards already ignores them. */
		if (strcmp(d->d_name, "all") == 0 || sysctl_read(forwarding) != 0 ||
		    sysctl_read(accept_ra) < 1)
			continue;
		buf_addf(&names, "%s\n", d->d_name);
		rc = sysctl_write(accept_ra, "2", e);
		if (rc == -ENOENT) /* the interface has just been removed */
			rc = 0;
	}
	if (dir)
		closedir(dir);
	guard_routers_keep(h, buf_text(&names));
	return rc;
}

/* The value 0 is left alone: the operator no longer wants advertisements there. */
static int routers_check(const struct net_host *h, struct net_drift *d, struct err *e)
{
	auto_free char *names = guard_routers(h);
	int rc = 0;

	for (char *rest = names; rest && *rest && rc == 0;) {
		auto_free char *path = xasprintf("ipv6/conf/%s/accept_ra", strsep(&rest, "\n"));

		if (sysctl_read(path) == 1)
			rc = drift_sysctl(d, path, 2, e);
	}
	return rc;
}

/* ---- Forwarding ---- */

static int forward_enable(const struct net_host *h, uint8_t family, struct err *e)
{
	int rc = 0;

	if (sysctl_read(sysctl_of(family)) != 0)
		return 0;
	guard_keep(h, family);
	if (h->forward_guard)
		rc = nft_guard_add(h, e);
	if (rc == 0 && family == AF_INET6)
		rc = routers_keep(h, e);
	if (rc == 0)
		rc = sysctl_write(sysctl_of(family), "1", e);
	if (h->forward_watch)
		(void)writes_take(h->forward_watch, family);
	return rc == -ENOENT ? err_set(e, rc, "this kernel does not support IP forwarding") : rc;
}

int net_forward_on(const struct net_host *h, uint8_t family, struct err *e)
{
	int rc;

	pthread_mutex_lock(&forward_lock);
	rc = forward_enable(h, family, e);
	pthread_mutex_unlock(&forward_lock);
	return rc;
}

int net_forward_check(const struct net_host *h, uint8_t family, struct net_drift *d, struct err *e)
{
	const char *object = family == AF_INET ? "sysctl net.ipv4.ip_forward"
					       : "sysctl net.ipv6.conf.all.forwarding";

	if (sysctl_read(sysctl_of(family)) != 0)
		return family == AF_INET6 ? routers_check(h, d, e) : 0;
	return drift_found(d, object, "is 0 instead of 1") ? net_forward_on(h, family, e) : 0;
}

/* ---- The guard ---- */

static bool has_legacy_rules(void)
{
	auto_buf names = BUF_INIT(LIMIT_NFT_SCRIPT);

	(void)file_read_at(AT_FDCWD, "/proc/thread-self/net/ip_tables_names", &names);
	if (!strstr(buf_text(&names), "filter"))
		(void)file_read_at(AT_FDCWD, "/proc/thread-self/net/ip6_tables_names", &names);
	return strstr(buf_text(&names), "filter");
}

static bool guard_lift(const struct net_host *h, uint8_t family)
{
	if (!writes_take(h->forward_watch, family) || !guard_is_kept(h, family) ||
	    sysctl_read(sysctl_of(family)) <= 0)
		return false;
	guard_release(h, family);
	if (h->forward_guard)
		log_info("networks: another program enabled IPv%d forwarding too, so Shoal no "
			 "longer drops traffic between the host's other interfaces",
			 family == AF_INET ? 4 : 6);
	return true;
}

static bool exemptions_renew(const struct net_host *h)
{
	struct strs *before = &h->forward_watch->exemptions, now = {0};
	bool same;

	guard_exemptions(h, &now);
	same = now.n == before->n;
	for (size_t i = 0; same && i < now.n; i++)
		same = strcmp(now.v[i], before->v[i]) == 0;
	strs_done(before);
	*before = now;
	return !same;
}

static int guard_update(const struct net_host *h, bool rules_changed, struct err *e)
{
	bool changed = guard_lift(h, AF_INET);

	changed |= guard_lift(h, AF_INET6);
	if (!h->forward_guard)
		return 0;
	if (!guard_is_kept(h, AF_INET) && !guard_is_kept(h, AF_INET6))
		return changed ? nft_guard_remove(h, e) : 0;
	if (rules_changed || has_legacy_rules())
		changed |= exemptions_renew(h);
	return changed ? nft_guard_add(h, e) : 0;
}

int net_guard_update(const struct net_host *h, bool rules_changed, struct err *e)
{
	int rc;

	pthread_mutex_lock(&forward_lock);
	rc = guard_update(h, rules_changed, e);
	pthread_mutex_unlock(&forward_lock);
	return rc < 0 ? err_wrap(e, "cannot update the forward guard") : 0;
}
