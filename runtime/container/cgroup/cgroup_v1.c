/*
 * Resource limits on cgroup v1.
 *
 * A limit whose controller the host lacks is an error; it is not skipped silently.
 */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/mem.h"
#include "runtime/container/cgroup/cgroup_internal.h"

int cgroup_require(const struct cgroup *c, int h, const char *what, struct err *e)
{
	if (c->dir[h] >= 0)
		return 0;
	return err_set(e, -ENOSYS, "this host has no %s cgroup controller, so the %s cannot be set",
		       cgroup_controller_name(h), what);
}

static int v1_set(const struct cgroup *c, int h, const char *file, int64_t value, const char *what,
		  struct err *e)
{
	int rc;

	if (value == SPEC_UNSET)
		return 0;
	rc = cgroup_require(c, h, what, e);
	return rc < 0 ? rc : cgroup_write_num(c->dir[h], file, value, e);
}

/*
 * The memory+swap limit may never be below the memory limit, so the write order depends on whether
 * they rise or fall. Try the memory limit first, and if it is refused, write swap first.
 */
static int v1_set_memory(const struct cgroup *c, const struct spec_memory *m, struct err *e)
{
	const char *limit = "memory.limit_in_bytes";
	const char *swap = "memory.memsw.limit_in_bytes";
	int rc = 0;

	if (m->limit != SPEC_UNSET && m->swap != SPEC_UNSET && m->swap != -1 && m->limit > m->swap)
		return err_set(e, -EINVAL,
			       "the memory+swap limit must not be lower than the memory limit");
	if (m->swap != SPEC_UNSET && m->limit != SPEC_UNSET && c->dir[CGROUP_MEMORY] >= 0 &&
	    cgroup_write_num(c->dir[CGROUP_MEMORY], limit, m->limit, NULL) == -EINVAL)
		rc = v1_set(c, CGROUP_MEMORY, swap, m->swap, "swap limit", e);
	if (rc == 0)
		rc = v1_set(c, CGROUP_MEMORY, limit, m->limit, "memory limit", e);
	if (rc == 0 && m->swap != SPEC_UNSET && m->swap != 0) {
		rc = v1_set(c, CGROUP_MEMORY, swap, m->swap, "swap limit", e);
		if (rc == -ENOENT) /* swap accounting is disabled */
			rc = 0;
	}
	if (rc == 0)
		rc = v1_set(c, CGROUP_MEMORY, "memory.soft_limit_in_bytes", m->reservation,
			    "memory reservation", e);
	if (rc == 0)
		rc = v1_set(c, CGROUP_MEMORY, "memory.swappiness", m->swappiness, "swappiness", e);
	if (rc == 0)
		rc = v1_set(c, CGROUP_MEMORY, "memory.kmem.tcp.limit_in_bytes", m->kernel_tcp,
			    "TCP memory limit", e);
	if (rc == 0 && m->disable_oom_killer)
		rc = v1_set(c, CGROUP_MEMORY, "memory.oom_control", 1, "OOM killer", e);
	return rc;
}

/*
 * Sets a CPU time per period; 0 means not specified. The kernel validates the ratio against the
 * parent cgroup on every write, so the order depends on whether the values rise or fall.
 */
static int set_share(const struct cgroup *c, const char *period_file, int64_t period,
		     const char *time_file, int64_t time, const char *what, struct err *e)
{
	int rc = 0;

	if (period == 0)
		period = SPEC_UNSET;
	if (time == 0)
		time = SPEC_UNSET;
	if (period != SPEC_UNSET && time != SPEC_UNSET && c->dir[CGROUP_CPU] >= 0 &&
	    cgroup_write_num(c->dir[CGROUP_CPU], period_file, period, NULL) == -EINVAL)
		rc = v1_set(c, CGROUP_CPU, time_file, time, what, e);
	if (rc < 0)
		return rc;
	rc = v1_set(c, CGROUP_CPU, period_file, period, what, e);
	if (rc < 0)
		return rc;
	return v1_set(c, CGROUP_CPU, time_file, time, what, e);
}

static int set_realtime(const struct cgroup *c, const struct spec_cpu *p, struct err *e)
{
	int rc = set_share(c, "cpu.rt_period_us", p->realtime_period, "cpu.rt_runtime_us",
			   p->realtime_runtime, "real-time CPU runtime", e);

	if (rc != -EINVAL)
		return rc;
	return err_set(e, rc,
		       "cannot set the real-time runtime of the cgroup %s: it exceeds its period "
		       "or the budget of a parent cgroup (cpu.rt_runtime_us, 0 by default); raise "
		       "the parents' budgets first, from the top down",
		       c->path);
}

static int v1_set_cpu(const struct cgroup *c, const struct spec_cpu *p, struct err *e)
{
	int rc = 0;

	if (p->shares != 0)
		rc = v1_set(c, CGROUP_CPU, "cpu.shares", p->shares, "CPU shares", e);
	if (rc == 0)
		rc = set_share(c, "cpu.cfs_period_us", p->period, "cpu.cfs_quota_us", p->quota,
			       "CPU quota", e);
	if (rc == 0)
		rc = v1_set(c, CGROUP_CPU, "cpu.cfs_burst_us", p->burst, "CPU burst", e);
	if (rc == 0)
		rc = v1_set(c, CGROUP_CPU, "cpu.idle", p->idle, "CPU idle flag", e);
	if (rc == 0)
		rc = set_realtime(c, p, e);
	if (rc == 0 && (cgroup_is_set(p->cpus) || cgroup_is_set(p->mems)))
		rc = cgroup_require(c, CGROUP_CPUSET, "cpuset", e);
	if (rc < 0)
		return rc;
	rc = cgroup_set_cpuset(c, CGROUP_CPUSET, "cpuset.cpus", p->cpus, e);
	if (rc < 0)
		return rc;
	return cgroup_set_cpuset(c, CGROUP_CPUSET, "cpuset.mems", p->mems, e);
}

int cgroup_v1_set(const struct cgroup *c, const struct spec_resources *r, struct err *e)
{
	int rc;

	if (r->unified.n)
		return err_set(e, -ENOSYS,
			       "config.json: linux.resources.unified requires cgroup v2");
	rc = v1_set_memory(c, &r->memory, e);
	if (rc == 0)
		rc = v1_set_cpu(c, &r->cpu, e);
	if (rc == 0 && r->pids.limit != SPEC_UNSET && r->pids.limit != 0) {
		rc = cgroup_require(c, CGROUP_PIDS, "PID limit", e);
		if (rc == 0 && r->pids.limit < 0)
			rc = cgroup_write(c->dir[CGROUP_PIDS], "pids.max", "max", e);
		else if (rc == 0)
			rc = cgroup_write_num(c->dir[CGROUP_PIDS], "pids.max", r->pids.limit, e);
	}
	return rc;
}

static void number_text(int64_t n, char ret[24])
{
	if (n < 0)
		snprintf(ret, 24, "*");
	else
		snprintf(ret, 24, "%lld", (long long)n);
}

/* Writes one rule to devices.deny (files[0]) or devices.allow (files[1]). */
static int write_rule(const struct spec_device_rule *d, const int files[2], struct err *e)
{
	const char *access = str_is_set(d->access) ? d->access : "rwm";
	char major[24], minor[24], text[96];
	int n;

	number_text(d->major, major);
	number_text(d->minor, minor);
	if (!d->type || d->type[0] == 'a')
		n = snprintf(text, sizeof(text), "a");
	else
		n = snprintf(text, sizeof(text), "%s %s:%s %s", d->type, major, minor, access);
	if (write(files[d->allow], text, (size_t)n) != n)
		return err_sys(e, "cannot write %s to the cgroup file devices.%s", text,
			       d->allow ? "allow" : "deny");
	return 0;
}

int cgroup_v1_set_devices(const struct cgroup *c, const struct spec_resources *r, struct err *e)
{
	auto_close int allow = -1;
	auto_close int deny = -1;
	int rc = r->devices.n ? cgroup_require(c, CGROUP_DEVICES, "device rules", e) : 0;

	if (rc < 0 || !r->devices.n)
		return rc;
	allow = openat(c->dir[CGROUP_DEVICES], "devices.allow", O_WRONLY | O_CLOEXEC | O_NOFOLLOW);
	deny = openat(c->dir[CGROUP_DEVICES], "devices.deny", O_WRONLY | O_CLOEXEC | O_NOFOLLOW);
	if (allow < 0 || deny < 0)
		return err_sys(e, "cannot open the cgroup files devices.allow and devices.deny");
	for (size_t i = 0; rc == 0 && i < r->devices.n; i++)
		rc = write_rule(&r->devices.v[i], (const int[]){deny, allow}, e);
	return rc;
}
