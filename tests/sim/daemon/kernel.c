/*
 * The daemons' system calls: time, randomness, host information, addresses and files.
 *
 * The linker's --wrap redirects the product's calls here, and the rig knows which host is calling.
 * File changes are passed on to the kernel, as the hosts' directories are real, but each is a crash
 * point.
 */
#include <arpa/inet.h>
#include <errno.h>
#include <pthread.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <sys/random.h>
#include <sys/stat.h>
#include <sys/sysinfo.h>
#include <sys/utsname.h>
#include <time.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/log.h"
#include "base/mem.h"
#include "net/kernel/probe.h"
#include "sim/daemon/host.h"

int __wrap_clock_gettime(clockid_t id, struct timespec *ret);
int __real_clock_gettime(clockid_t id, struct timespec *ret);
int __wrap_clock_gettime(clockid_t id, struct timespec *ret)
{
	const struct host *h = host_running();
	int64_t ns;

	if (!rig)
		return __real_clock_gettime(id, ret);
	ns = h && id == CLOCK_REALTIME ? host_wall_ns(h) : (int64_t)(rig->sim.now + 1000000) * 1000;
	*ret = (struct timespec){.tv_sec = ns / NS_PER_SEC, .tv_nsec = ns % NS_PER_SEC};
	return 0;
}

ssize_t __wrap_getrandom(void *p, size_t n, unsigned flags);
ssize_t __real_getrandom(void *p, size_t n, unsigned flags);
ssize_t __wrap_getrandom(void *p, size_t n, unsigned flags)
{
	uint8_t *bytes = p;

	if (!rig)
		return __real_getrandom(p, n, flags);
	for (size_t i = 0; i < n; i++)
		bytes[i] = (uint8_t)sim_random(&rig->sim, 256);
	return (ssize_t)n;
}

int __wrap_gethostname(char *ret, size_t n);
int __wrap_gethostname(char *ret, size_t n)
{
	const struct host *h = host_running();

	(void)snprintf(ret, n, "%s", h ? h->node.name : "nobody");
	return 0;
}

int __wrap_sysinfo(struct sysinfo *ret);
int __wrap_sysinfo(struct sysinfo *ret)
{
	*ret = (struct sysinfo){.totalram = 8ul << 30, .mem_unit = 1};
	return 0;
}

int __wrap_get_nprocs(void);
int __wrap_get_nprocs(void)
{
	return 4;
}

int __wrap_uname(struct utsname *ret);
int __wrap_uname(struct utsname *ret)
{
	*ret = (struct utsname){.sysname = "Linux", .machine = "x86_64"};
	return 0;
}

/* The daemons' logs go into the trace, and therefore into the digest. */
void __wrap_log_line(enum log_level level, const char *fmt, ...)
	__attribute__((format(printf, 2, 3)));
void __wrap_log_line(enum log_level level, const char *fmt, ...)
{
	const struct host *h = host_running();
	char text[200];
	va_list args;

	if (!rig || (level < LOG_LEVEL_INFO && !rig->sim.options.trace))
		return;
	va_start(args, fmt);
	(void)vsnprintf(text, sizeof text, fmt, args);
	va_end(args);
	sim_trace(&rig->sim, "%s: %s", h ? h->node.name : "-", text);
}

/* ---- Addresses ---- */

int net_local_address(const struct net_host *unused, const char *text, const char *flag,
		      struct net_ip *ret, struct err *e)
{
	const struct host *h = host_running();
	struct in_addr own = {htonl(h->place.ip)};
	char mine[INET_ADDRSTRLEN];

	(void)unused;
	(void)inet_ntop(AF_INET, &own, mine, sizeof mine);
	if (text && *text && strcmp(text, mine) != 0)
		return err_set(e, -EADDRNOTAVAIL, "%s: %s is not an address of this host", flag,
			       text);
	return net_ip_parse(mine, ret);
}

int net_uplink_mtu(const struct net_host *unused, const struct net_ip *ip, unsigned *ret,
		   struct err *e)
{
	*ret = 1500;
	return 0;
}

int net_routed_subnets(struct net_prefix **ret, size_t *ret_n, struct err *e)
{
	*ret = NULL;
	*ret_n = 0;
	return 0;
}

int __wrap_swarm_address_towards(const char *address, char **ret, struct err *e);
int __wrap_swarm_address_towards(const char *address, char **ret, struct err *e)
{
	const struct host *h = host_running();
	struct in_addr own = {htonl(h->place.ip)};
	char mine[INET_ADDRSTRLEN];

	(void)address;
	(void)e;
	*ret = xstrdup(inet_ntop(AF_INET, &own, mine, sizeof mine));
	return 0;
}

bool __wrap_swarm_address_is_here(const char *ip);
bool __wrap_swarm_address_is_here(const char *ip)
{
	const struct host *h = host_running();
	struct in_addr a;

	return ip && inet_pton(AF_INET, ip, &a) == 1 && ntohl(a.s_addr) == h->place.ip;
}

/* ---- Files ---- */

/* Sets errno and returns true if the calling daemon's disk is read-only. */
static bool disk_is_read_only(void)
{
	if (!host_running() || host_running()->disk_fault != DISK_READ_ONLY)
		return false;
	errno = EROFS;
	return true;
}

int __real_renameat(int from, const char *old, int to, const char *new);
int __wrap_renameat(int from, const char *old, int to, const char *new);
int __wrap_renameat(int from, const char *old, int to, const char *new)
{
	host_writes();
	if (disk_is_read_only())
		return -1;
	if (host_running())
		rig->removes(host_running(), old); /* renaming counts as removing */
	if (host_running() && host_running()->full && strstr(old, ".tmp")) {
		errno = ENOSPC; /* writing the temporary file would have failed */
		return -1;
	}
	return __real_renameat(from, old, to, new);
}

int __real_unlinkat(int fd, const char *name, int flags);
int __wrap_unlinkat(int fd, const char *name, int flags);
int __wrap_unlinkat(int fd, const char *name, int flags)
{
	host_writes();
	return disk_is_read_only() ? -1 : __real_unlinkat(fd, name, flags);
}

int __real_mkdir(const char *path, mode_t mode);
int __wrap_mkdir(const char *path, mode_t mode);
int __wrap_mkdir(const char *path, mode_t mode)
{
	host_writes();
	if (host_running() && host_running()->disk_fault && access(path, F_OK) < 0) {
		errno = disk_is_read_only() ? EROFS : ENOSPC;
		return -1;
	}
	return __real_mkdir(path, mode);
}

int __real_dir_remove(int dirfd, const char *path, struct err *e);
int __wrap_dir_remove(int dirfd, const char *path, struct err *e);
int __wrap_dir_remove(int dirfd, const char *path, struct err *e)
{
	if (host_running())
		rig->removes(host_running(), path);
	return __real_dir_remove(dirfd, path, e);
}

/* Simulated crashes do not lose data in the real directories, so syncing is unnecessary. */
int __wrap_fsync(int fd);
int __wrap_fsync(int fd)
{
	(void)fd;
	return 0;
}

/* Never blocks. There is only one thread, and a killed daemon may have left a mutex locked. */
int __wrap_pthread_mutex_lock(pthread_mutex_t *mutex);
int __wrap_pthread_mutex_lock(pthread_mutex_t *mutex)
{
	(void)pthread_mutex_trylock(mutex);
	return 0;
}
