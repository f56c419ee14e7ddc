/*
 * Probes of the cgroup controllers. See probe.h.
 *
 * The runtime enables every controller of the root cgroup on the path to a container, so the root
 * decides what is available.
 */
#include <fcntl.h>
#include <string.h>
#include <unistd.h>

#include "agent/probe/probe.h"
#include "base/file.h"
#include "base/limits/daemon.h"
#include "base/mem.h"
#include "runtime/container/cgroup/cgroup.h"

static bool file_exists(int dir, const char *path)
{
	return faccessat(dir, path, F_OK, 0) == 0;
}

/* Returns whether a file of words, separated by spaces or newlines, contains `word`. */
static bool file_has_word(int dir, const char *path, const char *word)
{
	auto_buf text = BUF_INIT(LIMIT_FILE_SMALL);
	char *rest = file_read_at(dir, path, &text) == 0 ? text.p : NULL;

	while (rest)
		if (strcmp(strsep(&rest, " \n"), word) == 0)
			return true;
	return false;
}

static void cgroups_v1_probe(int dir, struct host_cgroups *ret)
{
	*ret = (struct host_cgroups){
		.version = 1,
		.hybrid = file_exists(dir, "unified/cgroup.controllers"),
		.memory = file_exists(dir, "memory/memory.limit_in_bytes"),
		.swap = file_exists(dir, "memory/memory.memsw.limit_in_bytes"),
		.swappiness = file_exists(dir, "memory/memory.swappiness"),
		.oom_kill_disable = file_exists(dir, "memory/memory.oom_control"),
		.cpu_shares = file_exists(dir, "cpu/cpu.shares"),
		.cpu_quota = file_exists(dir, "cpu/cpu.cfs_quota_us"),
		.cpu_usage = file_exists(dir, "cpuacct/cpuacct.usage"),
		.cpuset = file_exists(dir, "cpuset/cpuset.cpus"),
		.pids = file_exists(dir, "pids/cgroup.procs"),
		/* Weights need the CFQ or the BFQ scheduler. BFQ has no weight file in the root. */
		.io_weight = file_exists(dir, "blkio/blkio.weight") ||
			     file_exists(dir, "blkio/blkio.bfq.io_serviced"),
		.io_rate = file_exists(dir, "blkio/blkio.throttle.read_bps_device"),
		.devices = file_exists(dir, "devices/devices.allow"),
		.freezer = file_exists(dir, "freezer/cgroup.procs")};
}

/*
 * The root cgroup of v2 has no files for limits, and there may be no other cgroup yet. The optional
 * parts of a controller are therefore recognised by the files in /proc that the same kernel options
 * create: CONFIG_SWAP and CONFIG_CFS_BANDWIDTH.
 */
static void cgroups_v2_probe(int root, int dir, struct host_cgroups *ret)
{
	const char *list = "cgroup.controllers";
	bool memory = file_has_word(dir, list, "memory");
	bool cpu = file_has_word(dir, list, "cpu");
	bool io = file_has_word(dir, list, "io");

	*ret = (struct host_cgroups){
		.version = 2,
		.memory = memory,
		.swap = memory && file_exists(root, "proc/swaps"),
		.cpu_shares = cpu,
		.cpu_quota =
			cpu && file_exists(root, "proc/sys/kernel/sched_cfs_bandwidth_slice_us"),
		.cpu_usage = true,
		.cpuset = file_has_word(dir, list, "cpuset"),
		.pids = file_has_word(dir, list, "pids"),
		.io_weight = io,
		.io_rate = io,
		.devices = true,
		.freezer = true};
	/* Linux 6.1 and later ignore swapaccount=0, so prefer the evidence of an actual cgroup. */
	if (file_exists(dir, "init.scope/memory.max"))
		ret->swap = file_exists(dir, "init.scope/memory.swap.max");
	else if (file_has_word(root, "proc/cmdline", "swapaccount=0"))
		ret->swap = false;
}

void probe_cgroups(int root, struct host_cgroups *ret)
{
	auto_close int dir = openat(root, "." CGROUP_ROOT, O_PATH | O_DIRECTORY | O_CLOEXEC);

	if (file_exists(dir, "cgroup.controllers"))
		cgroups_v2_probe(root, dir, ret);
	else
		cgroups_v1_probe(dir, ret);
}

/* The first line of each warning is dockerd's, because monitoring scripts match it. */
void probe_cgroups_warn(const struct host_cgroups *c, struct strs *ret)
{
	bool v2 = c->version == 2;
	const struct {
		bool missing;
		const char *text;
	} all[] = {
		{!c->memory, "WARNING: No memory limit support\n"
			     "         To enable it, " PROBE_MEMORY_REMEDY "."},
		{!c->swap, "WARNING: No swap limit support"},
		{!v2 && !c->oom_kill_disable, "WARNING: No oom kill disable support"},
		{!c->cpu_quota, "WARNING: No cpu cfs quota support"},
		{!c->cpu_quota, "WARNING: No cpu cfs period support"},
		{!c->cpu_shares, "WARNING: No cpu shares support"},
		{!c->cpuset, "WARNING: No cpuset support"},
		{v2 && !c->io_weight, "WARNING: No io.weight support"},
		{v2 && !c->io_weight, "WARNING: No io.weight (per device) support"},
		{v2 && !c->io_rate, "WARNING: No io.max (rbps) support"},
		{v2 && !c->io_rate, "WARNING: No io.max (wbps) support"},
		{v2 && !c->io_rate, "WARNING: No io.max (riops) support"},
		{v2 && !c->io_rate, "WARNING: No io.max (wiops) support"},
		{!v2 && !c->io_rate, "WARNING: No blkio throttle.read_bps_device support"},
		{!v2 && !c->io_rate, "WARNING: No blkio throttle.write_bps_device support"},
		{!v2 && !c->io_rate, "WARNING: No blkio throttle.read_iops_device support"},
		{!v2 && !c->io_rate, "WARNING: No blkio throttle.write_iops_device support"},
		{!c->devices, "WARNING: No devices cgroup is mounted, so containers cannot start; "
			      "run shoald --check"},
	};

	for (size_t i = 0; i < ARRAY_LEN(all); i++)
		if (all[i].missing)
			strs_add(ret, all[i].text);
}
