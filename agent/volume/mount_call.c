/*
 * Bounded calls on file systems that users name. See mount_call.h.
 *
 * A path does not tell which file system a lookup will block in, because of symbolic links and
 * nested mounts. The call's thread therefore resolves it one component at a time, and moves to the
 * share of each file system before it sends that a request.
 */
#include "agent/volume/mount_call.h"

#include <fcntl.h>
#include <limits.h>
#include <linux/openat2.h>
#include <poll.h>
#include <pthread.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>
#include <utlist.h>

#include "base/clock.h"
#include "base/disks.h"
#include "base/limits/volume.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/timers.h"

#define LINKS_MAX 40     /* symbolic links in one lookup, as in Linux */
#define SHARE_POLL_MS 10 /* interval at which a call checks a full share */
#define MOUNT_TEXT 160   /* bytes of a mount point in a message */

struct call {
	char *path, *given_share, *args[MOUNT_CALL_ARGS];
	char *fstab; /* read by the caller, which has the descriptors; NULL if `given_share` is set
		      */
	int (*run)(char *const *args, struct err *e);
	bool opens;
	int64_t timeout_ms;
	struct err err;
	int rc;

	/* calls_lock protects these. */
	char *share; /* NULL while it has none */
	char mount[MOUNT_TEXT];
	uint64_t step_ms; /* when its latest step began */
	bool finished;    /* the caller frees it */
	bool abandoned;   /* its thread frees it */
	pthread_cond_t changed;
	struct call *prev, *next;
};

static pthread_mutex_t calls_lock = PTHREAD_MUTEX_INITIALIZER;
static struct call *calls; /* those that have a thread */
static unsigned n_abandoned;
static bool hurried;

int64_t mount_call_ms(void)
{
	return timer_ms(TIMER_MOUNT_CALL, LIMIT_MOUNT_CALL_MS);
}

static void call_free(struct call *c)
{
	for (size_t i = 0; i < MOUNT_CALL_ARGS; i++)
		free(c->args[i]);
	(void)pthread_cond_destroy(&c->changed);
	free(c->path);
	free(c->given_share);
	free(c->fstab);
	free(c->share);
	free(c);
}

/* The text is the same for every attempt, so that a waiting task's status does not change. */
static int call_error(const struct call *c, struct err *e)
{
	return err_set(e, -EAGAIN,
		       "cannot access %.200s: the file system at %s does not respond; check its "
		       "server or device",
		       c->path, c->mount);
}

/* ---- Shares ---- */

enum share_state { SHARE_FREE, SHARE_BUSY, SHARE_STALLED };

/*
 * A call that waits for a full share inherits the progress of the calls in it, so that it does not
 * time out while they work. The caller holds the lock.
 */
static enum share_state share_check(struct call *c, const char *share)
{
	unsigned n = 0, working = 0;

	for (const struct call *other = calls; other; other = other->next) {
		if (!other->share || strcmp(other->share, share) != 0)
			continue;
		if (other->abandoned && strcmp(other->path, c->path) == 0)
			return SHARE_STALLED;
		c->step_ms = MAX_OF(c->step_ms, other->step_ms);
		working += !other->abandoned;
		n++;
	}
	if (n < LIMIT_MOUNT_CALLS)
		return SHARE_FREE;
	return working ? SHARE_BUSY : SHARE_STALLED;
}

/* Moves the call to the share of the file system at `mount`. Returns 0 or -EAGAIN. */
static int share_enter(struct call *c, const char *share, const char *mount)
{
	enum share_state state;

	pthread_mutex_lock(&calls_lock);
	free(TAKE_PTR(c->share));
	(void)snprintf(c->mount, sizeof c->mount, "%.159s", mount);
	while ((state = c->abandoned ? SHARE_STALLED : share_check(c, share)) == SHARE_BUSY) {
		pthread_mutex_unlock(&calls_lock);
		(void)poll(NULL, 0, SHARE_POLL_MS);
		pthread_mutex_lock(&calls_lock);
	}
	if (state == SHARE_FREE) {
		c->share = xstrdup(share);
		c->step_ms = clock_mono_ms();
	}
	pthread_mutex_unlock(&calls_lock);
	return state == SHARE_FREE ? 0 : call_error(c, &c->err);
}

/* Restarts the timeout. Returns -EAGAIN if nobody waits for the call any longer. */
static int call_step(struct call *c)
{
	bool abandoned;

	pthread_mutex_lock(&calls_lock);
	c->step_ms = clock_mono_ms();
	abandoned = c->abandoned;
	pthread_mutex_unlock(&calls_lock);
	return abandoned ? -EAGAIN : 0;
}

/* ---- Looking up a path ---- */

/*
 * A lookup has its own table of descriptors, so it makes raw system calls: the sanitizers would
 * mistake its descriptors for those with the same numbers in other threads.
 */
struct lookup {
	struct call *call;
	int fd;
	char *at;   /* the path of `fd` */
	char *left; /* the components that are still to resolve */
	unsigned links;
	bool listed; /* the path may cross a mount point of /etc/fstab */
};

enum { LOOKUP_FAILED = 1 }; /* the file system responded with an error */

static int lookup_open(int dir, const char *name, uint64_t resolve)
{
	const struct open_how how = {.flags = O_PATH | O_NOFOLLOW | O_CLOEXEC, .resolve = resolve};

	return (int)syscall(SYS_openat2, dir, name, &how, sizeof how);
}

static void lookup_move(struct lookup *l, int fd, const char *at)
{
	if (l->fd >= 0)
		(void)syscall(SYS_close, l->fd);
	l->fd = fd;
	str_set(&l->at, at);
}

/*
 * Steps onto the mount at `at`. Its share is named after the device, so that a new mount at the
 * same place starts afresh. Until that is known it is named after the place, because some file
 * systems ask their server even for this.
 */
static int lookup_cross(struct lookup *l, const char *name, const char *at)
{
	struct statx st;
	char share[32];
	int fd, rc = share_enter(l->call, at, at);

	if (rc < 0)
		return rc;
	fd = lookup_open(l->fd, name, 0);
	if (fd < 0)
		return LOOKUP_FAILED;
	lookup_move(l, fd, at);
	if (syscall(SYS_statx, fd, "", AT_EMPTY_PATH | AT_STATX_DONT_SYNC, 0, &st) < 0)
		return LOOKUP_FAILED;
	(void)snprintf(share, sizeof share, "%u:%u", st.stx_dev_major, st.stx_dev_minor);
	return share_enter(l->call, share, at);
}

/* Resolves the first component of l->left. Returns 0, LOOKUP_FAILED or -EAGAIN. */
static int lookup_next(struct lookup *l)
{
	size_t n = strcspn(l->left, "/");
	auto_free char *name = xstrndup(l->left, n);
	auto_free char *rest = xstrdup(l->left + n + strspn(l->left + n, "/"));
	auto_free char *at = NULL;
	char target[PATH_MAX];
	long len;
	int fd;

	str_set(&l->left, rest);
	if (n == 0)
		return lookup_cross(l, "/", "/");
	at = xasprintf("%s/%s", l->at[1] ? l->at : "", name);
	l->listed = l->listed || name[0] == '.' || fstab_has(l->call->fstab, at);
	fd = lookup_open(l->fd, name, RESOLVE_NO_XDEV);
	if (fd < 0)
		return errno == EXDEV ? lookup_cross(l, name, at) : LOOKUP_FAILED;
	len = syscall(SYS_readlinkat, fd, "", target, sizeof target);
	if (len <= 0) {
		lookup_move(l, fd, at);
		return 0;
	}
	(void)syscall(SYS_close, fd);
	free(l->left);
	l->left = xasprintf("%.*s/%s", (int)len, target, rest);
	return ++l->links > LINKS_MAX ? LOOKUP_FAILED : 0;
}

/* Enters the share of the path's file system, and waits for a response that bypasses its cache. */
static int call_look_up(struct call *c)
{
	struct lookup l = {.call = c, .fd = -1, .left = xasprintf("/%s", c->path)};
	struct statx st;
	int rc = 0;

	while (rc == 0 && *l.left) {
		rc = lookup_next(&l);
		if (rc == 0)
			rc = call_step(c);
	}
	if (rc == 0)
		(void)syscall(SYS_statx, l.fd, "", AT_EMPTY_PATH | AT_STATX_FORCE_SYNC, STATX_MODE,
			      &st);
	lookup_move(&l, -1, NULL);
	free(l.left);
	/* The check looks the path up again, which most paths can be spared. */
	if ((rc == LOOKUP_FAILED || (rc == 0 && l.listed)) && call_step(c) == 0 &&
	    disk_check(c->fstab, c->path, &c->err) < 0)
		return -EAGAIN;
	/*
	 * Only a lookup of the whole path triggers an automount on the way. It follows the check,
	 * which limits the attempts on those of /etc/fstab.
	 */
	if (rc == LOOKUP_FAILED)
		(void)syscall(SYS_statx, AT_FDCWD, c->path, AT_STATX_FORCE_SYNC, STATX_MODE, &st);
	return MIN_OF(rc, 0);
}

/* ---- The call's thread ---- */

static void *call_thread(void *arg)
{
	struct call *c = arg;
	bool abandoned;

	/*
	 * A thread that FUSE has stuck outlives even the exit of the process. It must not keep the
	 * daemon's locks and ports from the next daemon.
	 */
	if (!c->opens)
		(void)syscall(SYS_close_range, STDERR_FILENO + 1, ~0U, CLOSE_RANGE_UNSHARE);
	c->rc = c->given_share ? share_enter(c, c->given_share, c->path) : call_look_up(c);
	if (c->rc == 0)
		c->rc = call_step(c);
	if (c->rc == 0 && c->run)
		c->rc = c->run(c->args, &c->err);
	pthread_mutex_lock(&calls_lock);
	abandoned = c->abandoned;
	if (abandoned && c->opens && c->rc >= 0) { /* closing a mount can block too */
		pthread_mutex_unlock(&calls_lock);
		close(c->rc);
		pthread_mutex_lock(&calls_lock);
	}
	DL_DELETE(calls, c);
	n_abandoned -= abandoned;
	c->finished = true;
	pthread_cond_signal(&c->changed);
	pthread_mutex_unlock(&calls_lock);
	if (abandoned)
		call_free(c);
	return NULL;
}

/* ---- The caller's thread ---- */

static struct call *call_new(const struct mount_request *r)
{
	struct call *c = xcalloc(1, sizeof *c);
	pthread_condattr_t attr;

	c->path = xstrdup(r->path);
	c->given_share = xstrdup(r->share);
	c->fstab = r->share ? NULL : fstab_read();
	for (size_t i = 0; i < MOUNT_CALL_ARGS; i++)
		c->args[i] = xstrdup(r->args[i]);
	c->run = r->run;
	c->opens = r->opens;
	c->timeout_ms = r->timeout_ms ? r->timeout_ms : mount_call_ms();
	c->step_ms = clock_mono_ms();
	(void)snprintf(c->mount, sizeof c->mount, "%.159s", r->path);
	(void)pthread_condattr_init(&attr);
	(void)pthread_condattr_setclock(&attr, CLOCK_MONOTONIC);
	(void)pthread_cond_init(&c->changed, &attr);
	(void)pthread_condattr_destroy(&attr);
	return c;
}

/* The caller holds the lock. */
static int call_begin(struct call *c, struct err *e)
{
	pthread_t thread;
	int rc;

	if (n_abandoned >= LIMIT_MOUNT_ABANDONED)
		return err_set(e, -EAGAIN,
			       "cannot access %.200s: too many calls wait for file systems that do "
			       "not respond (limit %d); the daemon's log names them",
			       c->path, LIMIT_MOUNT_ABANDONED);
	rc = pthread_create(&thread, NULL, call_thread, c);
	if (rc)
		return err_code(e, -rc, "cannot create a thread");
	(void)pthread_detach(thread);
	DL_APPEND(calls, c);
	return 0;
}

/* Returns whether the call finished in time. The caller holds the lock. */
static bool call_await(struct call *c)
{
	while (!c->finished) {
		int64_t timeout_ms = hurried ? MIN_OF(c->timeout_ms, (int64_t)LIMIT_MOUNT_HURRY_MS)
					     : c->timeout_ms;
		int64_t left_ms = timeout_ms - (int64_t)(clock_mono_ms() - c->step_ms);
		struct timespec until;

		if (left_ms <= 0)
			return false;
		(void)clock_gettime(CLOCK_MONOTONIC, &until);
		until.tv_nsec += left_ms % 1000 * NS_PER_MS;
		until.tv_sec += left_ms / 1000 + until.tv_nsec / NS_PER_SEC;
		until.tv_nsec %= NS_PER_SEC;
		(void)pthread_cond_timedwait(&c->changed, &calls_lock, &until);
	}
	return true;
}

/* Returns whether it is the first abandoned call of its mount. The caller holds the lock. */
static bool call_abandon(struct call *c)
{
	bool first = true;

	for (const struct call *other = calls; other; other = other->next)
		first = first && !(other->abandoned && strcmp(other->mount, c->mount) == 0);
	c->abandoned = true;
	n_abandoned++;
	return first;
}

static int call_make(const struct mount_request *request, struct err *e)
{
	struct call *c = call_new(request);
	struct err err = ERR_INIT;
	bool report = false;
	int rc;

	pthread_mutex_lock(&calls_lock);
	rc = call_begin(c, &err);
	if (rc == 0 && call_await(c)) {
		rc = c->rc;
		err = c->err;
	} else if (rc == 0) {
		rc = call_error(c, &err);
		report = call_abandon(TAKE_PTR(c));
	}
	pthread_mutex_unlock(&calls_lock);
	if (c)
		call_free(c);
	if (report)
		log_warn("%s", err_text(&err));
	if (rc < 0 && e)
		*e = err;
	return rc;
}

int mount_probe(const char *path, struct err *e)
{
	return call_make(&(struct mount_request){.path = path}, e);
}

int mount_call(const struct mount_request *request, struct err *e)
{
	/* If the mount is already dead, let a thread without the daemon's descriptors find out. */
	int rc = request->opens && !request->share ? mount_probe(request->path, e) : 0;

	return rc < 0 ? rc : call_make(request, e);
}

void mount_calls_hurry(bool hurry)
{
	pthread_mutex_lock(&calls_lock);
	hurried = hurry;
	for (struct call *c = calls; c; c = c->next)
		pthread_cond_signal(&c->changed);
	pthread_mutex_unlock(&calls_lock);
}
