/*
 * The systemd cgroup driver. See systemd.h.
 *
 * The methods are documented in org.freedesktop.systemd1(5), and the properties in
 * systemd.resource-control(5).
 */
#include "runtime/oci/systemd.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "base/file.h"
#include "base/limits/container.h"
#include "base/mem.h"
#include "base/spawn.h"
#include "runtime/container/cgroup/cgroup.h"
#include "runtime/oci/bus.h"
#include "runtime/oci/systemd_props.h"

#define NAME "org.freedesktop.systemd1"
#define OBJECT "/org/freedesktop/systemd1"
#define MANAGER NAME ".Manager"
#define METHOD(member, types) ((struct bus_method){NAME, OBJECT, MANAGER, member, types})
#define UID_MAP_MAX 4096

bool systemd_is_running(void)
{
	return access("/run/systemd/system/", F_OK) == 0;
}

/* Returns true unless we are the host's root. To systemd, root in a user namespace is a user. */
static bool is_user(void)
{
	auto_buf text = BUF_INIT(UID_MAP_MAX);
	long long inside, outside, n;

	if (geteuid() != 0)
		return true;
	return file_read_at(AT_FDCWD, "/proc/self/uid_map", &text) == 0 &&
	       sscanf(buf_text(&text), "%lld %lld %lld", &inside, &outside, &n) == 3 &&
	       n != UINT32_MAX;
}

/* Gets a string property of the object `path`. The caller frees it. */
static int get_property(struct bus *b, const char *path, const char *interface, const char *name,
			char **ret, struct err *e)
{
	const struct bus_method get = {NAME, path, "org.freedesktop.DBus.Properties", "Get", "ss"};
	auto_buf args = BUF_INIT(LIMIT_BUS_MESSAGE), reply = BUF_INIT(LIMIT_BUS_MESSAGE);
	/* Skip the variant's signature: its length, "s" and a NUL. */
	size_t at = 3;
	const char *text;
	int rc;

	bus_put_str(&args, interface);
	bus_put_str(&args, name);
	rc = bus_call(b, &get, &args, &reply, e);
	if (rc < 0)
		return rc;
	text = reply.len > at && memcmp(reply.p, "\1s", at) == 0 ? bus_get_str(&reply, &at) : NULL;
	if (!text)
		return err_set(e, -EPROTO, "systemd did not return a string for the property %s",
			       name);
	*ret = xstrdup(text);
	return 0;
}

/* Gets the manager's own root cgroup, which is "" for the host's system manager. */
static int manager_group(char **ret, struct err *e)
{
	auto_bus b = BUS_INIT;
	int rc = bus_open(is_user(), &b, e);

	if (rc == 0)
		rc = get_property(&b, OBJECT, MANAGER, "ControlGroup", ret, e);
	if (*ret && strcmp(*ret, "/") == 0)
		**ret = 0;
	return rc;
}

int systemd_find(const char *cgroups_path, char **ret_unit, char **ret_path, struct err *e)
{
	/* Like runc, default to user.slice for an unprivileged user. */
	auto_free char *text = xasprintf(
		"%s%s", is_user() && cgroups_path[0] == ':' ? "user.slice" : "", cgroups_path);
	auto_free char *below = NULL, *above = NULL;
	const char *unit;
	int rc = cgroup_path_clean(text, &below, e);

	if (rc == 0)
		rc = manager_group(&above, e);
	if (rc < 0)
		return rc;
	unit = strrchr(below, '/') + 1;
	if (strlen(unit) < 7 || strcmp(unit + strlen(unit) - 6, ".scope") != 0)
		return err_set(e, -ENOSYS,
			       "config.json: linux.cgroupsPath: %.128s is not a systemd scope, and "
			       "other unit types are not supported",
			       unit);
	*ret_unit = xstrdup(unit);
	*ret_path = xasprintf("%s%s", above, below);
	return 0;
}

/* Returns a scope's slice, which is the second-to-last component of its path. */
static char *slice_of(const char *path)
{
	const char *end = strrchr(path, '/'), *begin = end;

	while (begin > path && begin[-1] != '/')
		begin--;
	return end > begin && end - begin > 6 && memcmp(end - 6, ".slice", 6) == 0
		       ? xstrndup(begin, (size_t)(end - begin))
		       : xstrdup("-.slice");
}

/*
 * The holder process. It closes all descriptors and sleeps until it is killed or its parent dies.
 */
_Noreturn static void hold(pid_t parent)
{
	(void)prctl(PR_SET_PDEATHSIG, SIGKILL, 0, 0, 0);
	(void)setsid();
	(void)syscall(SYS_close_range, 0, ~0U, 0);
	while (getppid() == parent)
		(void)pause();
	_exit(0);
}

void systemd_holder_kill(pid_t *holder)
{
	if (*holder > 0 && kill(*holder, SIGKILL) == 0)
		(void)spawn_wait(*holder, SPAWN_NO_TIMEOUT);
	*holder = 0;
}

/* Calls a method that starts a job on `unit`, and waits for the job to finish. */
static int call_job(struct bus *b, const char *unit, const struct bus_method *m,
		    const struct buf *args, struct err *e)
{
	static const struct bus_method match = {"org.freedesktop.DBus", "/org/freedesktop/DBus",
						"org.freedesktop.DBus", "AddMatch", "s"};
	const struct bus_method subscribe = METHOD("Subscribe", "");
	auto_buf rule = BUF_INIT(LIMIT_BUS_MESSAGE), reply = BUF_INIT(LIMIT_BUS_MESSAGE);
	const char *job = NULL;
	size_t at = 0;
	int rc;

	b->unit = unit;
	bus_put_str(&rule, "type='signal',sender='" NAME "',interface='" MANAGER
			   "',member='JobRemoved',path='" OBJECT "'");
	rc = bus_call(b, &match, &rule, NULL, e);
	if (rc == 0)
		rc = bus_call(b, &subscribe, NULL, NULL, e);
	if (rc == 0)
		rc = bus_call(b, m, args, &reply, e);
	if (rc < 0)
		return rc;
	job = bus_get_str(&reply, &at);
	return job ? bus_await_job(b, job, e)
		   : err_set(e, -EPROTO, "systemd's reply to %s has no job", m->member);
}

static void put_scope(struct buf *args, const char *unit, const char *path, const char *description,
		      pid_t holder, const struct spec_resources *r)
{
	auto_free char *slice = slice_of(path);
	struct bus_array props, aux;

	bus_put_str(args, unit);
	bus_put_str(args, "fail");
	props = bus_array_begin(args, 8);
	systemd_put_str(args, "Description", description);
	systemd_put_str(args, "Slice", slice);
	systemd_put_bool(args, "Delegate", true);
	systemd_put_bool(args, "DefaultDependencies", false);
	systemd_put_str(args, "CollectMode", "inactive-or-failed");
	systemd_put_bool(args, "CPUAccounting", true);
	systemd_put_bool(args, "MemoryAccounting", true);
	systemd_put_bool(args, "IOAccounting", true);
	systemd_put_bool(args, "TasksAccounting", true);
	systemd_put_u32s(args, "PIDs", (uint32_t)holder);
	systemd_put_resources(args, r);
	bus_array_end(args, props);
	aux = bus_array_begin(args, 8);
	bus_array_end(args, aux);
}

int systemd_scope_begin(const char *unit, const char *path, const char *description,
			const struct spec_resources *r, pid_t *ret_holder, struct err *e)
{
	const struct bus_method start = METHOD("StartTransientUnit", "ssa(sv)a(sa(sv))");
	auto_buf args = BUF_INIT(LIMIT_BUS_MESSAGE);
	auto_bus b = BUS_INIT;
	pid_t parent = getpid(), holder = fork();
	int rc;

	if (holder == 0)
		hold(parent);
	if (holder < 0)
		return err_sys(e, "cannot fork a holder process for the systemd scope");
	rc = bus_open(is_user(), &b, e);
	if (rc == 0) {
		put_scope(&args, unit, path, description, holder, r);
		rc = call_job(&b, unit, &start, &args, e);
	}
	if (rc < 0)
		systemd_holder_kill(&holder);
	*ret_holder = holder;
	return rc;
}

bool systemd_places(void)
{
	return is_user() || access(CGROUP_ROOT "/cgroup.controllers", F_OK) < 0;
}

int systemd_scope_attach(const char *unit, pid_t pid, struct err *e)
{
	const struct bus_method attach = METHOD("AttachProcessesToUnit", "ssau");
	auto_buf args = BUF_INIT(LIMIT_BUS_MESSAGE);
	struct bus_array pids;
	auto_bus b = BUS_INIT;
	int rc = bus_open(is_user(), &b, e);

	bus_put_str(&args, unit);
	bus_put_str(&args, "");
	pids = bus_array_begin(&args, sizeof(uint32_t));
	bus_put_u32(&args, (uint32_t)pid);
	bus_array_end(&args, pids);
	return rc < 0 ? rc : bus_call(&b, &attach, &args, NULL, e);
}

int systemd_update(const char *unit, const struct spec_resources *r, struct err *e)
{
	const struct bus_method set = METHOD("SetUnitProperties", "sba(sv)");
	auto_buf args = BUF_INIT(LIMIT_BUS_MESSAGE);
	struct bus_array props;
	auto_bus b = BUS_INIT;
	size_t before;
	int rc;

	bus_put_str(&args, unit);
	bus_put_u32(&args, true); /* runtime: do not persist across reboots */
	props = bus_array_begin(&args, 8);
	before = args.len;
	systemd_put_resources(&args, r);
	bus_array_end(&args, props);
	if (args.len == before)
		return 0;
	rc = bus_open(is_user(), &b, e);
	return rc < 0 ? rc : bus_call(&b, &set, &args, NULL, e);
}

/* Returns 1 if the unit exists and has our description, 0 if not, or -errno. */
static int is_ours(struct bus *b, const char *unit, const char *description, struct err *e)
{
	const struct bus_method find = METHOD("GetUnit", "s");
	auto_buf args = BUF_INIT(LIMIT_BUS_MESSAGE), reply = BUF_INIT(LIMIT_BUS_MESSAGE);
	auto_free char *text = NULL;
	struct err why = ERR_INIT;
	const char *object;
	size_t at = 0;
	int rc;

	bus_put_str(&args, unit);
	rc = bus_call(b, &find, &args, &reply, &why);
	object = rc == 0 ? bus_get_str(&reply, &at) : NULL;
	if (object)
		rc = get_property(b, object, NAME ".Unit", "Description", &text, &why);
	if (rc == -ENOENT)
		return 0;
	if (rc < 0)
		return err_set(e, rc, "%s", err_text(&why));
	return text && strcmp(text, description) == 0;
}

int systemd_stop(const char *unit, const char *description, struct err *e)
{
	const struct bus_method stop = METHOD("StopUnit", "ss");
	const struct bus_method reset = METHOD("ResetFailedUnit", "s");
	auto_buf args = BUF_INIT(LIMIT_BUS_MESSAGE), name = BUF_INIT(LIMIT_BUS_MESSAGE);
	struct err why = ERR_INIT;
	auto_bus b = BUS_INIT;
	int rc = bus_open(is_user(), &b, e);

	if (rc == 0)
		rc = is_ours(&b, unit, description, e);
	if (rc <= 0)
		return rc;
	bus_put_str(&args, unit);
	bus_put_str(&args, "replace");
	rc = call_job(&b, unit, &stop, &args, &why);
	if (rc < 0 && rc != -ENOENT)
		return err_set(e, rc, "%s", err_text(&why));
	/* A failed unit would keep its name in use. This call is harmless for other units. */
	bus_put_str(&name, unit);
	(void)bus_call(&b, &reset, &name, NULL, NULL);
	return 0;
}
