/*
 * Overlay mounts.
 *
 * Linux 6.7 and some 6.6 kernels accept one fsconfig() call per layer. Older kernels need all paths
 * in one page of options. Support is probed, because distributions backport features. See
 * mount_overlay.h.
 */
#include "runtime/container/root/mount_overlay.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <pthread.h>
#include <sched.h>
#include <stdio.h>
#include <string.h>
#include <sys/mount.h>
#include <unistd.h>

#include "base/buf.h"
#include "base/mem.h"
#include "runtime/container/root/mount.h"
#include "runtime/container/root/mount_idmap.h"

#define FSCONFIG_TEXT_MAX 255 /* bytes */
#define OVERLAY_TEXT_MAX 4095 /* mount(2) takes one page of options; this fits on every host */

/* ---- One fsconfig() call per layer ---- */

static bool is_short(const char *path)
{
	return !path || strlen(path) <= FSCONFIG_TEXT_MAX;
}

static bool all_short(const struct mount_layers *o)
{
	for (size_t i = 0; i < o->lower.n; i++)
		if (!is_short(o->lower.v[i]))
			return false;
	return is_short(o->upper) && is_short(o->work);
}

/*
 * Returns a file system context that has the top layer, or -1 if the layers cannot be added one by
 * one. Kernels before 6.5 accept any option here and fail only at mount time, so also check that a
 * made-up option is rejected. A separate context for probing would cost an RCU grace period.
 */
static int open_by_layers(const struct mount_layers *o)
{
	auto_close int fs = o->lower.n && all_short(o) ? fsopen("overlay", FSOPEN_CLOEXEC) : -1;
	char message[256];

	if (fs < 0 || fsconfig(fs, FSCONFIG_SET_FLAG, "shoal-tries", NULL, 0) == 0)
		return -1;
	(void)!read(fs, message, sizeof(message)); /* or it would explain a later error */
	if (fsconfig(fs, FSCONFIG_SET_STRING, "lowerdir+", o->lower.v[0], 0) < 0)
		return -1;
	return TAKE_FD(fs);
}

static void add_param(struct spec_strs *to, const char *name, const char *value)
{
	auto_free char *text = xasprintf("%s=%s", name, value);

	spec_strs_add(to, text);
}

static int overlay_by_layers(int fs, const struct mount_layers *o, struct err *e)
{
	auto_free char *options = xstrdup(str_or_empty(o->options));
	struct spec_strs params = {0};
	int fd;

	for (size_t i = 1; i < o->lower.n; i++)
		add_param(&params, "lowerdir+", o->lower.v[i]);
	if (o->upper) {
		add_param(&params, "upperdir", o->upper);
		add_param(&params, "workdir", o->work);
	}
	for (char *save = NULL, *one = strtok_r(options, ",", &save); one;
	     one = strtok_r(NULL, ",", &save))
		spec_strs_add(&params, one);
	fd = mount_create(fs, "overlay", &params, 0, e);
	spec_strs_done(&params);
	return fd;
}

/* ---- Fallback: one option string for mount(2) ---- */

/* Returns the length of the common directory prefix within `n` bytes, including its slash. */
static size_t common(const char *a, const char *b, size_t n)
{
	size_t end = 0;

	for (size_t i = 0; i < n && a[i] && a[i] == b[i]; i++)
		if (a[i] == '/')
			end = i + 1;
	return end;
}

/* Appends a path, escaping the separators of the option string. */
static void add_path(struct buf *b, const char *path)
{
	for (; *path; path++) {
		if (*path == ':' || *path == ',' || *path == '\\')
			buf_addc(b, '\\');
		buf_addc(b, *path);
	}
}

/*
 * Writes the options with paths relative to their common directory, and returns the length of that
 * directory's path.
 */
static size_t write_text(const struct mount_layers *o, struct buf *ret)
{
	size_t from = strlen(o->lower.v[0]);

	for (size_t i = 0; i < o->lower.n; i++)
		from = common(o->lower.v[0], o->lower.v[i], from);
	if (o->upper)
		from = common(o->lower.v[0], o->upper, common(o->lower.v[0], o->work, from));
	for (size_t i = 0; i < o->lower.n; i++) {
		buf_adds(ret, i ? ":" : "lowerdir=");
		add_path(ret, o->lower.v[i] + from);
	}
	if (o->upper) {
		buf_adds(ret, ",upperdir=");
		add_path(ret, o->upper + from);
		buf_adds(ret, ",workdir=");
		add_path(ret, o->work + from);
	}
	if (str_is_set(o->options))
		buf_addf(ret, ",%s", o->options);
	return from;
}

static int mount_from(const char *dir, const char *at, const char *text, struct err *e)
{
	if (chdir(dir) < 0)
		return err_sys(e, "cannot enter %s", dir);
	if (mount("overlay", at, "overlay", 0, text) < 0)
		return err_sys(e, "cannot mount the overlay");
	return 0;
}

/*
 * Mounts the overlay over the working directory, clones that mount, and unmounts the original. The
 * caller must be in its own mount namespace.
 */
static int overlay_by_text(const struct mount_layers *o, struct err *e)
{
	auto_buf text = BUF_INIT(OVERLAY_TEXT_MAX);
	auto_close int back = open(".", O_PATH | O_DIRECTORY | O_CLOEXEC);
	auto_free char *dir = xstrndup(o->lower.v[0], write_text(o, &text));
	auto_close int fd = -1;
	char cwd[PATH_MAX];
	int rc;

	if (buf_status(&text) < 0)
		return err_set(
			e, -E2BIG,
			"the layer paths exceed the kernel's limit for overlay mount options");
	if (back < 0 || !getcwd(cwd, sizeof(cwd)))
		return err_sys(e, "cannot find the runtime directory");
	rc = mount_from(dir, cwd, buf_text(&text), e);
	if (fchdir(back) < 0 && rc == 0)
		rc = err_sys(e, "cannot return to %s", cwd);
	if (rc < 0)
		return rc;
	fd = mount_clone_path(cwd, false, e);
	if (fd >= 0 && umount2(cwd, MNT_DETACH) < 0)
		return err_sys(e, "cannot unmount the overlay from %s", cwd);
	return fd < 0 ? fd : TAKE_FD(fd);
}

int mount_overlay(const struct mount_layers *o, struct err *e)
{
	auto_close int fs = open_by_layers(o);

	if (o->lower.n == 0)
		return err_set(e, -EINVAL, "an overlay needs at least one layer");
	return fs >= 0 ? overlay_by_layers(fs, o, e) : overlay_by_text(o, e);
}

int mount_overlay_try(const struct mount_layers *o)
{
	auto_close int fs = open_by_layers(o);

	return fs < 0 ? -ENOSYS : overlay_by_layers(fs, o, NULL);
}

/* ---- Mounting from the daemon's thread pool ---- */

struct isolated {
	const struct mount_layers *overlay;
	const char *dir;
	int (*use)(int root, void *arg, struct err *e);
	void *arg;
	struct err *e;
	int rc;
};

static int isolated_run(const struct isolated *a)
{
	auto_close int root = -1;

	/* CLONE_NEWNS also gives the thread its own working directory. */
	if (unshare(CLONE_NEWNS) < 0 || mount(NULL, "/", NULL, MS_REC | MS_SLAVE, NULL) < 0)
		return err_sys(a->e, "cannot create a mount namespace");
	if (chdir(a->dir) < 0)
		return err_sys(a->e, "cannot enter %s", a->dir);
	root = a->overlay->idmap ? mount_idmap_overlay(a->overlay, a->e)
				 : mount_overlay(a->overlay, a->e);
	return root < 0 ? root : a->use(root, a->arg, a->e);
}

static void *isolated_thread(void *arg)
{
	struct isolated *a = arg;

	a->rc = isolated_run(a);
	return NULL;
}

int mount_overlay_isolated(const struct mount_layers *o, const char *dir,
			   int (*use)(int root, void *arg, struct err *e), void *arg, struct err *e)
{
	struct isolated a = {.overlay = o, .dir = dir, .use = use, .arg = arg, .e = e};
	pthread_t thread;
	int rc = pthread_create(&thread, NULL, isolated_thread, &a);

	if (rc)
		return err_code(e, -rc, "cannot start a thread");
	(void)pthread_join(thread, NULL);
	return a.rc;
}

static int root_duplicate(int root, void *arg, struct err *e)
{
	int fd = fcntl(root, F_DUPFD_CLOEXEC, 0);

	return fd < 0 ? err_sys(e, "cannot duplicate the overlay's descriptor") : fd;
}

int mount_overlay_detached(const struct mount_layers *o, const char *dir, struct err *e)
{
	auto_close int fs = open_by_layers(o);
	auto_close int fd = fs >= 0 ? overlay_by_layers(fs, o, e)
				    : mount_overlay_isolated(o, dir, root_duplicate, NULL, e);
	int rc;

	if (fd < 0)
		return fd;
	rc = mount_set(fd, MOUNT_ATTR_NODEV, 0, 0, false);
	return rc < 0 ? err_code(e, rc, "cannot disable the overlay's devices") : TAKE_FD(fd);
}
