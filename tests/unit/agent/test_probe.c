/*
 * The probes of cgroups over made-up hosts, and the limits that are discarded on such hosts.
 */
#include "unit/test.h"

#include <fcntl.h>
#include <string.h>
#include <unistd.h>

#include "agent/container/spec/container_limits.h"
#include "agent/probe/probe.h"
#include "base/file.h"
#include "base/mem.h"

#define CGROUP "sys/fs/cgroup/"

static char root[64];

static int root_create(void **state)
{
	(void)snprintf(root, sizeof root, "/tmp/shoal-probe-XXXXXX");
	return mkdtemp(root) ? 0 : -1;
}

static int root_remove(void **state)
{
	return dir_remove(AT_FDCWD, root, NULL);
}

static void put(const char *path, const char *text)
{
	auto_free char *full = xasprintf("%s/%s", root, path);
	auto_free char *parent = xstrndup(full, (size_t)(strrchr(full, '/') - full));

	assert_int_equal(dir_make(parent, 0755, NULL), 0);
	assert_int_equal(file_write_unsynced(AT_FDCWD, full, text, strlen(text), 0644), 0);
}

static struct host_cgroups probed(void)
{
	auto_close int fd = open(root, O_PATH | O_DIRECTORY | O_CLOEXEC);
	struct host_cgroups c;

	probe_cgroups(fd, &c);
	return c;
}

static struct host_cgroups complete_v2(void)
{
	put(CGROUP "cgroup.controllers", "cpuset cpu io memory hugetlb pids\n");
	put("proc/swaps", "");
	put("proc/sys/kernel/sched_cfs_bandwidth_slice_us", "5000\n");
	return probed();
}

static void a_complete_v2_host_has_no_warnings(void **state)
{
	const struct host_cgroups c = complete_v2();
	struct strs warnings = {0};

	assert_int_equal(c.version, 2);
	assert_true(c.pids);
	probe_cgroups_warn(&c, &warnings);
	assert_int_equal(warnings.n, 0);
}

static void a_v2_host_without_memory_names_the_kernel_parameter(void **state)
{
	struct host_cgroups c;
	struct strs warnings = {0};

	(void)complete_v2();
	put(CGROUP "cgroup.controllers", "cpuset cpu io pids\n");
	c = probed();
	probe_cgroups_warn(&c, &warnings);
	assert_int_equal(warnings.n, 2);
	assert_non_null(strstr(warnings.v[0], "WARNING: No memory limit support\n"));
	assert_non_null(strstr(warnings.v[0], "cgroup_enable=memory"));
	assert_string_equal(warnings.v[1], "WARNING: No swap limit support");
	strs_done(&warnings);
}

static void cpuset_does_not_count_as_cpu(void **state)
{
	(void)complete_v2();
	put(CGROUP "cgroup.controllers", "cpuset\n");
	assert_true(probed().cpuset);
	assert_false(probed().cpu_shares || probed().cpu_quota);
}

static void an_actual_cgroup_decides_about_swap_on_v2(void **state)
{
	assert_true(complete_v2().swap);
	put("proc/cmdline", "ro swapaccount=0\n");
	assert_false(probed().swap);
	put(CGROUP "init.scope/memory.max", "max\n");
	put(CGROUP "init.scope/memory.swap.max", "max\n");
	assert_true(probed().swap);
}

static void v1_needs_the_files_of_each_limit(void **state)
{
	struct host_cgroups c;

	put(CGROUP "memory/memory.limit_in_bytes", "");
	put(CGROUP "cpu/cpu.shares", "");
	put(CGROUP "unified/cgroup.controllers", "pids\n");
	c = probed();
	assert_true(c.version == 1 && c.hybrid && c.memory && c.cpu_shares);
	assert_false(c.swap || c.cpu_quota || c.pids || c.devices);
}

/* Discards the limits of a create request, and returns the number of warnings. */
static size_t discard(const struct host_cgroups *c, const char *host, struct container_create *ret)
{
	auto_free char *json = xasprintf("{\"HostConfig\":{%s}}", host);
	struct strs warnings = {0};
	struct err e = ERR_INIT;
	size_t n;

	*ret = (struct container_create){0};
	assert_ok(container_create_read(json, strlen(json), ret, &e), &e);
	container_limits_discard(c, &ret->host, &warnings);
	n = warnings.n;
	container_limits_discard(c, &ret->host, &warnings);
	assert_int_equal(warnings.n, n); /* nothing is left to discard at the start */
	strs_done(&warnings);
	return n;
}

static void each_limit_is_discarded_only_without_its_controller(void **state)
{
#define RATE "\":[{\"Path\":\"/dev/sda\",\"Rate\":1}]"
	static const char *const limits[] = {
		"\"Memory\":64000000",
		"\"Memory\":64000000,\"MemorySwap\":96000000",
		"\"MemoryReservation\":64000000",
		"\"CpuShares\":2",
		"\"CpuPeriod\":5000,\"CpuQuota\":5000",
		"\"NanoCpus\":1000000000",
		"\"CpusetCpus\":\"0\"",
		"\"CpusetMems\":\"0\"",
		"\"PidsLimit\":5",
		"\"BlkioWeight\":100",
		"\"BlkioWeightDevice\":[{\"Path\":\"/dev/sda\",\"Weight\":100}]",
		"\"BlkioDeviceReadBps" RATE,
		"\"BlkioDeviceWriteBps" RATE,
		"\"BlkioDeviceReadIOps" RATE,
		"\"BlkioDeviceWriteIOps" RATE};
	const struct host_cgroups all = complete_v2(), none = {.version = 2};
	struct container_create create;

	for (size_t i = 0; i < ARRAY_LEN(limits); i++) {
		assert_int_equal(discard(&all, limits[i], &create), 0);
		container_create_done(&create);
		assert_int_equal(discard(&none, limits[i], &create), 1);
		container_create_done(&create);
	}
	assert_int_equal(
		discard(&none, "\"MemorySwappiness\":-1,\"OomKillDisable\":false,\"PidsLimit\":-1",
			&create),
		0);
	container_create_done(&create);
}

static void the_memory_limit_stays_when_other_memory_settings_are_discarded(void **state)
{
	const struct host_cgroups c = {.version = 2, .memory = true};
	struct container_create create;

	assert_int_equal(
		discard(&c, "\"Memory\":64000000,\"MemorySwappiness\":0,\"OomKillDisable\":true",
			&create),
		3);
	assert_int_equal(create.host.memory, 64000000);
	assert_int_equal(create.host.memory_swap, -1);
	assert_null(create.host.memory_swappiness);
	assert_null(create.host.oom_kill_disable);
	container_create_done(&create);
}

int main(void)
{
#define ROOT_TEST(f) cmocka_unit_test_setup_teardown(f, root_create, root_remove)
	const struct CMUnitTest tests[] = {
		ROOT_TEST(a_complete_v2_host_has_no_warnings),
		ROOT_TEST(a_v2_host_without_memory_names_the_kernel_parameter),
		ROOT_TEST(cpuset_does_not_count_as_cpu),
		ROOT_TEST(an_actual_cgroup_decides_about_swap_on_v2),
		ROOT_TEST(v1_needs_the_files_of_each_limit),
		ROOT_TEST(each_limit_is_discarded_only_without_its_controller),
		TEST(the_memory_limit_stays_when_other_memory_settings_are_discarded),
	};

	return RUN_TESTS(tests);
}
