/*
 * Tests of the translation from a create request to the shim's configuration.
 *
 * They cover container_spec.h, container_check.h and container_merge.h in agent/container/spec. No
 * container is started.
 */
#include "unit/test.h"

#include <errno.h>
#include <time.h>

#include "agent/container/spec/container_check.h"
#include "agent/container/spec/container_merge.h"
#include "agent/container/spec/container_spec.h"
#include "base/mem.h"
#include "base/limits/engine.h"
#include "runtime/container/spec/defaults.h"

#define ID "0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef"

static struct container c;
static struct spec spec;
static struct shim_config shim;
static struct err e;

/* Fills the global container from the body of a create request. */
static void fill(const char *json)
{
	struct container_create create = {0};

	assert_ok(container_create_read(json, strlen(json), &create, &e), &e);
	c = (struct container){
		.config = create.config, .host = create.host, .networks = create.networking};
	c.id = xstrdup(ID);
	c.name = xstrdup("name");
	c.path = xstrdup("sh");
	strs_add(&c.args, "-c");
	c.hosts_path = xstrdup("/data/hosts");
	c.hostname_path = xstrdup("/data/hostname");
	c.resolv_path = xstrdup("/data/resolv.conf");
	str_set(&c.config.hostname, "host");
}

static int make_spec(void)
{
	struct snapshot snapshot = {
		.image_id = (char *)"sha256:1", .upper = (char *)"/u", .work = (char *)"/w"};
	struct container_spec_input in = {
		.c = &c, .snapshot = &snapshot, .cgroup_parent = "/shoal", .dns = true};
	int rc;

	strs_add(&snapshot.lowers, "/l2");
	strs_add(&snapshot.lowers, "/l1");
	rc = container_spec_make(&in, &spec, &shim, &e);
	strs_done(&snapshot.lowers);
	return rc;
}

static int make(const char *json)
{
	int rc;

	fill(json);
	rc = container_mounts_make(&c, "/volumes", &e);
	return rc == 0 ? make_spec() : rc;
}

static void done(void)
{
	spec_done(&spec);
	shim_config_done(&shim);
	table_done(&container_table, &c);
}

static const struct spec_mount *mount_at(const char *destination)
{
	const struct spec_mount *found = NULL;

	for (size_t i = 0; i < spec.mounts.n; i++) {
		if (strcmp(spec.mounts.v[i].destination, destination) != 0)
			continue;
		assert_null(found);
		found = &spec.mounts.v[i];
	}
	return found;
}

static bool has(const struct spec_strs *l, const char *s)
{
	for (size_t i = 0; i < l->n; i++)
		if (strcmp(l->v[i], s) == 0)
			return true;
	return false;
}

static bool has_namespace(const char *type)
{
	for (size_t i = 0; i < spec.linux_.namespaces.n; i++)
		if (strcmp(spec.linux_.namespaces.v[i].type, type) == 0)
			return true;
	return false;
}

static void test_defaults(void **state)
{
	(void)state;
	assert_ok(make("{\"Image\":\"i\"}"), &e);
	assert_string_equal(spec.linux_.cgroups_path, "/shoal/" ID);
	assert_string_equal(spec.process.args.v[0], "sh");
	assert_string_equal(spec.process.args.v[1], "-c");
	assert_true(has(&spec.process.env, "HOSTNAME=host"));
	assert_true(has(&spec.process.capabilities.bounding, "CAP_CHOWN"));
	assert_false(has(&spec.process.capabilities.bounding, "CAP_SYS_ADMIN"));
	assert_true(has_namespace("network"));
	assert_false(spec.root.readonly);
	assert_non_null(mount_at("/etc/hosts"));
	assert_true(spec.linux_.resources.memory.limit == SPEC_UNSET);
	assert_int_equal(shim.stop_signal, 15);
	assert_int_equal(shim.stop_timeout, 10);
	assert_int_equal(shim.dns.port, 0);
	assert_int_equal(shim.overlay.lower.n, 2);
	assert_string_equal(shim.overlay.lower.v[0], "/l2");
	done();
}

static void test_overridden_defaults_keep_their_position(void **state)
{
	const char *const expected[] = {"PATH=/bin", "HOSTNAME=host", "TERM=vt100", "A=1", "B=2"};

	assert_ok(make("{\"Tty\":true,\"Env\":[\"A=1\",\"TERM=vt100\",\"B=2\",\"PATH=/bin\"]}"),
		  &e);
	assert_int_equal(spec.process.env.n, ARRAY_LEN(expected));
	for (size_t i = 0; i < ARRAY_LEN(expected); i++)
		assert_string_equal(spec.process.env.v[i], expected[i]);
	done();
}

static void test_limits(void **state)
{
	(void)state;
	assert_ok(make("{\"HostConfig\":{\"Memory\":67108864,\"NanoCpus\":1500000000,\"PidsLimit\":"
		       "50,\"CpuShares\":512,\"CpusetCpus\":\"0-1\",\"ShmSize\":1048576,"
		       "\"CgroupParent\":\"/mine\",\"OomScoreAdj\":100,\"ReadonlyRootfs\":true,"
		       "\"Ulimits\":[{\"Name\":\"nofile\",\"Soft\":100,\"Hard\":200}],"
		       "\"Sysctls\":{\"net.ipv4.ip_forward\":\"1\"}}}"),
		  &e);
	assert_int_equal(spec.linux_.resources.memory.limit, 67108864);
	assert_int_equal(spec.linux_.resources.memory.swap, 2 * 67108864);
	assert_int_equal(spec.linux_.resources.cpu.quota, 150000);
	assert_int_equal(spec.linux_.resources.cpu.period, 100000);
	assert_int_equal(spec.linux_.resources.cpu.shares, 512);
	assert_string_equal(spec.linux_.resources.cpu.cpus, "0-1");
	assert_int_equal(spec.linux_.resources.pids.limit, 50);
	assert_true(has(&mount_at("/dev/shm")->options, "size=1048576"));
	assert_string_equal(spec.linux_.cgroups_path, "/mine/" ID);
	assert_int_equal(spec.process.oom_score_adj, 100);
	assert_true(spec.root.readonly);
	assert_string_equal(spec.process.rlimits.v[0].type, "RLIMIT_NOFILE");
	assert_int_equal(spec.process.rlimits.v[0].hard, 200);
	assert_int_equal(spec.linux_.sysctl.n, 3); /* including the two defaults */
	assert_string_equal(spec.linux_.sysctl.v[2].key, "net.ipv4.ip_forward");
	done();
}

static void test_caps(void **state)
{
	(void)state;
	assert_ok(make("{\"HostConfig\":{\"CapDrop\":[\"ALL\"],\"CapAdd\":[\"net_admin\"]}}"), &e);
	assert_int_equal(spec.process.capabilities.bounding.n, 1);
	assert_string_equal(spec.process.capabilities.bounding.v[0], "CAP_NET_ADMIN");
	done();
	assert_ok(make("{\"HostConfig\":{\"CapAdd\":[\"ALL\"],\"CapDrop\":[\"CAP_SYS_ADMIN\"]}}"),
		  &e);
	assert_false(has(&spec.process.capabilities.effective, "CAP_SYS_ADMIN"));
	assert_true(has(&spec.process.capabilities.effective, "CAP_SYS_MODULE"));
	done();
	assert_int_equal(make("{\"HostConfig\":{\"CapAdd\":[\"NOSUCH\"]}}"), -EINVAL);
	table_done(&container_table, &c);
}

static void test_env(void **state)
{
	(void)state;
	assert_ok(make("{\"Tty\":true,\"Env\":[\"PATH=/x\",\"A=b\",\"GONE\"]}"), &e);
	assert_true(has(&spec.process.env, "PATH=/x"));
	assert_false(has(&spec.process.env, container_defaults.path_env));
	assert_true(has(&spec.process.env, "TERM=xterm"));
	assert_true(has(&spec.process.env, "A=b"));
	assert_false(has(&spec.process.env, "GONE"));
	assert_true(spec.process.terminal);
	done();
}

static void test_mounts(void **state)
{
	(void)state;
	assert_ok(
		make("{\"Volumes\":{\"/anon\":{}},\"HostConfig\":{\"Binds\":[\"/a//b/:/x/y:ro\","
		     "\"vol:/x\"],\"Tmpfs\":{\"/run\":\"size=1m\"},\"Mounts\":[{\"Type\":\"tmpfs\","
		     "\"Target\":\"/t\",\"TmpfsOptions\":{\"SizeBytes\":4096,\"Mode\":448}},"
		     "{\"Type\":\"bind\",\"Source\":\"/s\",\"Target\":\"/dev/shm\",\"ReadOnly\":"
		     "true}]}}"),
		&e);
	assert_string_equal(mount_at("/x/y")->source, "/a/b");
	assert_true(has(&mount_at("/x/y")->options, "ro"));
	assert_string_equal(mount_at("/x")->source, "/volumes/vol/_data");
	assert_true(mount_at("/x") < mount_at("/x/y"));
	assert_true(has(&mount_at("/run")->options, "size=1m"));
	assert_true(has(&mount_at("/t")->options, "mode=700"));
	assert_true(has(&mount_at("/t")->options, "size=4096"));
	/* It replaces the default mount. */
	assert_string_equal(mount_at("/dev/shm")->source, "/s");
	assert_non_null(mount_at("/anon"));
	assert_true(container_mount_is_anonymous(&c, &c.mounts.v[c.mounts.n - 1]));
	for (size_t i = 0; i < c.mounts.n - 1; i++)
		assert_false(container_mount_is_anonymous(&c, &c.mounts.v[i]));
	done();
}

/* A tmpfs takes the mode of its mount point. Containers from older releases keep mode 1777. */
static void test_containers_of_before_keep_open_tmpfs(void **state)
{
	(void)state;
	for (int old = 0; old <= 1; old++) {
		fill("{\"HostConfig\":{\"Tmpfs\":{\"/run\":\"\",\"/own\":\"mode=700\"},\"Mounts\":["
		     "{\"Type\":\"tmpfs\",\"Target\":\"/t\"},{\"Type\":\"tmpfs\",\"Target\":\"/m\","
		     "\"TmpfsOptions\":{\"Mode\":448}}]}}");
		assert_ok(container_mounts_make(&c, "/volumes", &e), &e);
		c.tmpfs_as_image = c.tmpfs_as_image && !old;
		assert_ok(make_spec(), &e);
		assert_int_equal(has(&mount_at("/run")->options, "mode=1777"), old);
		assert_int_equal(has(&mount_at("/t")->options, "mode=1777"), old);
		assert_false(has(&mount_at("/own")->options, "mode=1777"));
		assert_false(has(&mount_at("/m")->options, "mode=1777"));
		done();
	}
}

/* A volume that the user named is not anonymous, even if its name looks like a generated one. */
static void test_named_volumes_are_nobodys_to_remove(void **state)
{
	static const char id[] = "0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef";
	auto_free char *asked = xasprintf(
		"{\"HostConfig\":{\"Binds\":[\"%s:/a:ro\",\"/b\"],\"Mounts\":[{\"Type\":"
		"\"volume\",\"Source\":\"%.63s0\",\"Target\":\"/c\"},{\"Type\":\"volume\","
		"\"Target\":\"/d\"}]}}",
		id, id);

	(void)state;
	assert_ok(make(asked), &e);
	for (size_t i = 0; i < c.mounts.n; i++) {
		const struct container_mount *m = &c.mounts.v[i];
		bool named = strcmp(m->destination, "/a") == 0 || strcmp(m->destination, "/c") == 0;

		assert_int_equal(container_mount_is_anonymous(&c, m), !named);
	}
	assert_int_equal(c.mounts.n, 4);
	done();
}

static void test_bad_mounts(void **state)
{
	static const char *const bad[] = {
		"{\"HostConfig\":{\"Binds\":[\"/a:/\"]}}",
		"{\"HostConfig\":{\"Binds\":[\"/a:b\"]}}",
		"{\"HostConfig\":{\"Binds\":[\"/a:/b/../../etc\"]}}",
		"{\"HostConfig\":{\"Binds\":[\"../a:/b\"]}}",
		"{\"HostConfig\":{\"Binds\":[\"/a:/b:what\"]}}",
		"{\"HostConfig\":{\"Binds\":[\"/a:/b\",\"/c:/b\"]}}",
		"{\"HostConfig\":{\"Binds\":[\"..:/b\"]}}",
		("{\"HostConfig\":{\"Mounts\":[{\"Type\":\"bind\",\"Source\":\"a\",\"Target\":\"/"
		 "b\"}]}}"),
	};

	(void)state;
	for (size_t i = 0; i < ARRAY_LEN(bad); i++) {
		fill(bad[i]);
		assert_int_equal(container_mounts_make(&c, "/volumes", &e), -EINVAL);
		table_done(&container_table, &c);
	}
}

static void test_host_network(void **state)
{
	(void)state;
	assert_ok(
		make("{\"HostConfig\":{\"NetworkMode\":\"host\",\"CgroupnsMode\":\"host\","
		     "\"SecurityOpt\":[\"no-new-privileges\"],\"LogConfig\":{\"Type\":\"none\"}}}"),
		&e);
	assert_false(has_namespace("network"));
	assert_false(has_namespace("cgroup"));
	assert_true(spec.process.no_new_privileges);
	done();
}

static int check(const char *json)
{
	struct container_create create = {0};
	int rc;

	assert_ok(container_create_read(json, strlen(json), &create, &e), &e);
	e = ERR_INIT;
	rc = container_check(&create, &e);
	container_create_done(&create);
	return rc;
}

static void test_check(void **state)
{
	static const char *const absent[] = {
		"\"StorageOpt\":{\"a\":\"b\"}",
		"\"UsernsMode\":\"private\"",
		("\"SecurityOpt\":[\"seccomp={\\\"defaultAction\\\":\\\"SCMP_ACT_ALLOW\\\","
		 "\\\"listenerPath\\\":\\\"/x\\\"}\"]"),
	};
	static const char *const bad[] = {
		"\"Memory\":1000",
		"\"RestartPolicy\":{\"Name\":\"sometimes\"}",
		"\"Devices\":[{\"PathOnHost\":\"null\"}]",
		"\"Devices\":[{\"PathOnHost\":\"/dev/null\",\"CgroupPermissions\":\"x\"}]",
		"\"DeviceCgroupRules\":[\"c 1:3\"]",
		"\"DeviceCgroupRules\":[\"d 1:3 r\"]",
		"\"AutoRemove\":true,\"RestartPolicy\":{\"Name\":\"always\"}",
		"\"OomScoreAdj\":2000",
		"\"NanoCpus\":9000000000000000000",
		"\"Memory\":9000000000000000000",
		"\"ShmSize\":-1",
		"\"SecurityOpt\":[\"what=ever\"]",
		"\"SecurityOpt\":[\"seccomp={}\"]",
		"\"LogConfig\":{\"Type\":\"json-file\",\"Config\":{\"max-size\":\"big\"}}",
		"\"LogConfig\":{\"Type\":\"json-file\",\"Config\":{\"max-size\":\"1k\",\"max-"
		"file\":"
		"\"1001\"}}",
	};

	(void)state;
	assert_int_equal(check("{\"Image\":\"i\"}"), 0);
	assert_int_equal(check("{\"Image\":\"\"}"), -EINVAL);
	assert_int_equal(check("{\"Image\":\"i\",\"StopSignal\":\"SIGNOT\"}"), -EINVAL);
	for (size_t i = 0; i < ARRAY_LEN(absent) + ARRAY_LEN(bad); i++) {
		bool later = i < ARRAY_LEN(absent);
		auto_free char *json = xasprintf("{\"Image\":\"i\",\"HostConfig\":{%s}}",
						 later ? absent[i] : bad[i - ARRAY_LEN(absent)]);
		int rc = check(json);

		if (rc != (later ? -ENOSYS : -EINVAL))
			fail_msg("%s: %d %s", json, rc, e.msg);
	}
}

/* Applies the update `changes` to the settings `old`, both JSON. The result is in `ret`. */
static int update(const char *old, const char *changes, struct host_config *ret)
{
	struct host_config c2 = {0};
	int rc;

	*ret = (struct host_config){0};
	e = ERR_INIT;
	assert_ok(json_read(&host_config_table, old, strlen(old), ret, &e), &e);
	assert_ok(json_read(&host_config_table, changes, strlen(changes), &c2, &e), &e);
	rc = host_config_update(ret, &c2, &e);
	table_done(&host_config_table, &c2);
	return rc;
}

static void test_update(void **state)
{
	static const struct {
		const char *old, *changes;
		int rc;
	} refused[] = {
		{"{\"NanoCpus\":500000000}", "{\"CpuPeriod\":50000}", -EBUSY},
		{"{\"CpuQuota\":50000}", "{\"NanoCpus\":500000000}", -EBUSY},
		{"{\"Memory\":10000000}", "{\"Memory\":20000001}", -EBUSY},
		{"{\"Memory\":10000000}", "{\"MemorySwap\":9999999}", -EINVAL},
		{"{\"Memory\":10000000}", "{\"MemoryReservation\":10000001}", -EINVAL},
		{"{}", "{\"MemorySwap\":10000000}", -EINVAL},
		{"{}", "{\"Memory\":-5}", -EINVAL},
		{"{}", "{\"CpuPeriod\":999}", -EINVAL},
		{"{}", "{\"CpuPeriod\":1000001}", -EINVAL},
		{"{}", "{\"CpuQuota\":999}", -EINVAL},
		{"{}", "{\"CpuShares\":-1}", -EINVAL},
		{"{}", "{\"CpusetCpus\":\"1-0\"}", -EINVAL},
		{"{}", "{\"CpusetCpus\":\"0,\"}", -EINVAL},
		{"{}", "{\"CpusetMems\":\"-1\"}", -EINVAL},
		{"{}", "{\"CpuRealtimePeriod\":1}", -ENOSYS},
		{"{\"AutoRemove\":true}", "{\"RestartPolicy\":{\"Name\":\"always\"}}", -EBUSY},
		{"{}", "{\"RestartPolicy\":{\"Name\":\"always\",\"MaximumRetryCount\":1}}",
		 -EINVAL},
	};
	struct host_config h;

	(void)state;
	for (size_t i = 0; i < ARRAY_LEN(refused); i++) {
		int rc = update(refused[i].old, refused[i].changes, &h);

		if (rc != refused[i].rc)
			fail_msg("%s: %d %s", refused[i].changes, rc, e.msg);
		table_done(&host_config_table, &h);
	}
	/*
	 * A default swap limit keeps its old value when the memory limit changes. A first memory
	 * limit gets the default.
	 */
	assert_ok(update("{\"Memory\":10000000}", "{\"Memory\":20000000}", &h), &e);
	assert_int_equal(h.memory, 20000000);
	assert_int_equal(h.memory_swap, 20000000);
	table_done(&host_config_table, &h);
	assert_ok(update("{}", "{\"Memory\":20000000,\"PidsLimit\":-1,\"CpusetCpus\":\"0\"}", &h),
		  &e);
	assert_int_equal(h.memory_swap, 40000000);
	assert_int_equal(*h.pids_limit, 0);
	table_done(&host_config_table, &h);
	assert_ok(update("{\"CpuShares\":7,\"RestartPolicy\":{\"Name\":\"always\"}}",
			 "{\"CpuPeriod\":1000000,\"CpuQuota\":1000,\"RestartPolicy\":{}}", &h),
		  &e);
	assert_int_equal(h.cpu_shares, 7);
	assert_string_equal(h.restart.name, "always");
	table_done(&host_config_table, &h);
}

static void test_resources(void **state)
{
	struct host_config h = {.memory = 10000000, .memory_swap = -1};
	struct spec_resources r;

	(void)state;
	spec_resources_init(&r);
	container_resources(&h, true, false, &r);
	assert_int_equal(r.memory.limit, 10000000);
	assert_int_equal(r.memory.swap, -1);
	assert_int_equal(r.memory.reservation, -1);
	assert_int_equal(r.cpu.shares, 1024);
	assert_int_equal(r.cpu.quota, -1);
	assert_int_equal(r.pids.limit, -1);
	container_resources(&h, true, true, &r);
	assert_int_equal(r.memory.reservation, 0);
	spec_resources_done(&r);
}

/* Docker's rules for merging the image's entrypoint, command and other settings. */
static void test_merge(void **state)
{
	struct image_run image = {0};

	(void)state;
	strs_add(&image.entrypoint, "/entry");
	strs_add(&image.cmd, "image-arg");
	strs_add(&image.env, "A=image");
	strs_add(&image.env, "B=image");
	strmap_set(&image.labels, "l", "image");
	image.user = xstrdup("www");
	fill("{\"Env\":[\"A=user\"]}");
	container_config_merge(&c.config, &image);
	assert_string_equal(c.config.entrypoint.v[0], "/entry");
	assert_string_equal(c.config.cmd.v[0], "image-arg");
	assert_int_equal(c.config.env.n, 2);
	assert_string_equal(c.config.env.v[0], "A=user");
	assert_string_equal(c.config.user, "www");
	assert_string_equal(strmap_get(&c.config.labels, "l"), "image");
	table_done(&container_table, &c);
	/*
	 * Overriding the command keeps the entrypoint. Overriding the entrypoint drops the command.
	 */
	fill("{\"Cmd\":[\"mine\"]}");
	container_config_merge(&c.config, &image);
	assert_string_equal(c.config.entrypoint.v[0], "/entry");
	assert_string_equal(c.config.cmd.v[0], "mine");
	table_done(&container_table, &c);
	fill("{\"Entrypoint\":[\"/mine\"]}");
	container_config_merge(&c.config, &image);
	assert_int_equal(c.config.cmd.n, 0);
	table_done(&container_table, &c);
	/* An empty entrypoint clears the image's and keeps its command. Null means unset. */
	fill("{\"Entrypoint\":[]}");
	container_config_merge(&c.config, &image);
	assert_int_equal(c.config.entrypoint.n, 0);
	assert_string_equal(c.config.cmd.v[0], "image-arg");
	table_done(&container_table, &c);
	fill("{\"Entrypoint\":null}");
	container_config_merge(&c.config, &image);
	assert_string_equal(c.config.entrypoint.v[0], "/entry");
	table_done(&container_table, &c);
	fill("{\"Entrypoint\":[\"\"],\"Cmd\":[\"only\"]}");
	container_config_merge(&c.config, &image);
	assert_int_equal(c.config.entrypoint.n, 0);
	table_done(&container_table, &c);
	fill("{\"Entrypoint\":[\"\"]}");
	container_config_merge(&c.config, &image);
	free(c.path);
	c.path = NULL;
	strs_done(&c.args);
	assert_int_equal(container_command(&c.config, &c.path, &c.args, &e), -EINVAL);
	table_done(&container_table, &c);
	table_done(&image_run_table, &image);
}

/* Returns the CPU seconds needed when each list of the container and its image has `n` items. */
static double long_lists_cost(unsigned n)
{
	struct image_run image = {0};
	clock_t begin;

	fill("{}");
	for (unsigned i = 0; i < n; i++) {
		auto_free char *port = xasprintf("%u", i + 1), *udp = xasprintf("%u/udp", i + 1);
		auto_free char *own = xasprintf("A%06u=1", i), *other = xasprintf("A%06u_=1", i);
		struct mount *m = LIST_ADD(&c.host.mounts);

		strs_add(&c.config.exposed_ports, port);
		strs_add(&image.exposed_ports, udp);
		strs_add(&c.config.env, own);
		strs_add(&image.env, other);
		strmap_set(&c.config.labels, own, "");
		strmap_set(&image.labels, other, "");
		m->type = xstrdup("tmpfs");
		m->target = xasprintf("%s/m%u", i % 2 ? "/deep" : "", i);
	}
	begin = clock();
	container_config_merge(&c.config, &image);
	container_ports_name(&c.config, &c.host);
	assert_ok(container_mounts_make(&c, "/volumes", &e), &e);
	assert_ok(make_spec(), &e);
	begin = clock() - begin;
	assert_int_equal(c.config.exposed_ports.n, 2 * n);
	assert_int_equal(c.config.env.n, 2 * n);
	assert_int_equal(c.config.labels.n, 2 * n);
	table_done(&image_run_table, &image);
	done();
	return (double)begin / CLOCKS_PER_SEC;
}

/* 16 times as many items would cost 256 times as much if any step were quadratic. */
static void long_lists_take_linear_time(void **state)
{
	double few = long_lists_cost(1000);

	assert_true(long_lists_cost(16000) < 80 * few);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(test_defaults),
		TEST(test_overridden_defaults_keep_their_position),
		TEST(test_limits),
		TEST(test_caps),
		TEST(test_env),
		TEST(test_mounts),
		TEST(test_containers_of_before_keep_open_tmpfs),
		TEST(test_named_volumes_are_nobodys_to_remove),
		TEST(test_bad_mounts),
		TEST(test_host_network),
		TEST(test_check),
		TEST(test_merge),
		TEST(long_lists_take_linear_time),
		TEST(test_update),
		TEST(test_resources),
	};

	return RUN_TESTS(tests);
}
