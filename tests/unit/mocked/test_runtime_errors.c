/*
 * Tests of the runtime on hosts and with failures that the tests cannot set up: other cgroup
 * controllers, denied system calls, and another OCI runtime that misbehaves.
 */
#include "unit/mocked/rig.h"

#include <fcntl.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/vfs.h>

#include "base/file.h"
#include "base/limits/image.h"
#include "runtime/container/cgroup/cgroup_internal.h"
#include "runtime/container/launch/external.h"
#include "runtime/container/launch/launch_internal.h"
#include "runtime/container/launch/self.h"
#include "runtime/container/process/process.h"
#include "runtime/container/process/program.h"
#include "runtime/container/root/mount.h"
#include "runtime/container/root/rootfs.h"

static char dir[32];
static struct spec spec;
static struct cgroup cgroup;

static int setup(void **state)
{
	events[0] = '\0';
	spec_init(&spec);
	cgroup = (struct cgroup){0};
	(void)snprintf(dir, sizeof dir, "/tmp/shoal-runtime-XXXXXX");
	return chdir(mkdtemp(dir));
}

static int teardown(void **state)
{
	spec_done(&spec);
	return dir_remove(AT_FDCWD, dir, NULL);
}

/* ---- Cgroups ---- */

static const char *failing_file;
static int failing_status;

static int file_set(const char *file, const char *value, struct err *e)
{
	if (strcmp(file, failing_file) == 0)
		return err_code(e, failing_status, "cannot write %s", file);
	return event("%s %s", file, value);
}

STUB(cgroup_write, int, (int fd, const char *file, const char *value, struct err *e),
     file_set(file, value, e));

WRAP(cgroup_write_num);
int wrap_cgroup_write_num(int fd, const char *file, int64_t value, struct err *e)
{
	auto_free char *text = xasprintf("%lld", (long long)value);

	return file_set(file, text, e);
}

/* Reads `json` with single quotes. */
static void resources_read(const char *json)
{
	auto_free char *text = xstrdup(json);

	for (char *p = text; (p = strchr(p, '\''));)
		*p = '"';
	spec_done(&spec);
	spec_init(&spec);
	assert_ok(spec_resources_parse(text, strlen(text), &spec.linux_.resources, &last_error),
		  &last_error);
}

#define WEIGHTS "{'blockIO':{'weight':10,'weightDevice':[{'major':8,'minor':0,'weight':1000}]}}"
#define LEAF "{'blockIO':{'weightDevice':[{'major':8,'minor':0,'leafWeight':30}]}}"
#define RATES                                                                    \
	"{'blockIO':{'throttleReadBpsDevice':[{'major':8,'minor':0,'rate':5}],'" \
	"throttleWriteIOPSDevice':[{'major':8,'minor':0}]}}"
#define PAGES "{'hugepageLimits':[{'pageSize':'2MB','limit':4}]}"
#define NETWORK "{'network':{'classID':7,'priorities':[{'name':'lo','priority':2}]}}"
#define RDMA "{'rdma':{'mlx':{'hcaHandles':3,'hcaObjects':4}}}"

static const struct {
	int version;
	const char *json, *failing_file;
	int failing_status, status;
	const char *written;
} limits[] = {
	{1, WEIGHTS, "", 0, 0, "blkio.weight 10; blkio.weight_device 8:0 1000"},
	{1, WEIGHTS, "blkio.weight", -ENOENT, 0,
	 "blkio.bfq.weight 10; blkio.weight_device 8:0 1000"},
	{1, WEIGHTS, "blkio.weight", -EIO, -EIO, ""},
	{2, WEIGHTS, "", 0, 0, "io.bfq.weight 10; io.bfq.weight 8:0 1000"},
	{2, WEIGHTS, "io.bfq.weight", -ENOENT, 0, "io.weight 1; io.weight 8:0 10000"},
	{1, LEAF, "", 0, 0, "blkio.leaf_weight_device 8:0 30"},
	{2, LEAF, "", 0, -ENOSYS, ""},
	{1, "{'blockIO':{'leafWeight':20}}", "", 0, 0, "blkio.leaf_weight 20"},
	{2, "{'blockIO':{'leafWeight':20}}", "", 0, -ENOSYS, ""},
	{1, RATES, "", 0, 0,
	 "blkio.throttle.read_bps_device 8:0 5; blkio.throttle.write_iops_device 8:0 0"},
	{1, RATES, "blkio.throttle.read_bps_device", -ENODEV, -ENODEV, ""},
	{2, RATES, "", 0, 0, "io.max 8:0 rbps=5; io.max 8:0 wiops=max"},
	{1, PAGES, "", 0, 0, "hugetlb.2MB.limit_in_bytes 4; hugetlb.2MB.rsvd.limit_in_bytes 4"},
	{2, PAGES, "hugetlb.2MB.max", -ENOENT, -ENOENT, ""},
	{2, PAGES, "hugetlb.2MB.rsvd.max", -ENOENT, 0, "hugetlb.2MB.max 4"},
	{2, PAGES, "hugetlb.2MB.rsvd.max", -EIO, -EIO, "hugetlb.2MB.max 4"},
	{1, NETWORK, "", 0, 0, "net_cls.classid 7; net_prio.ifpriomap lo 2"},
	{1, NETWORK, "net_cls.classid", -EIO, -EIO, ""},
	{2, NETWORK, "", 0, -ENOSYS, ""},
	{2, "{'network':{'classID':0}}", "", 0, 0, ""},
	{1, RDMA, "", 0, 0, "rdma.max mlx hca_handle=3 hca_object=4"},
	{2, RDMA, "rdma.max", -ENODEV, -ENODEV, ""},
};

static void rare_limits_reach_their_files_or_fail(void **state)
{
	for (size_t i = 0; i < ARRAY_LEN(limits); i++) {
		int rc;

		cgroup.v2 = limits[i].version == 2;
		cgroup.dir[CGROUP_HUGETLB] = cgroup.v2 ? -1 : 0;
		failing_file = limits[i].failing_file;
		failing_status = limits[i].failing_status;
		resources_read(limits[i].json);
		rc = cgroup_set_extra(&cgroup, &spec.linux_.resources, &last_error);
		assert_events(limits[i].written);
		assert_int_equal(rc, limits[i].status);
	}
}

static void the_swap_limit_of_v1_may_equal_the_memory_limit(void **state)
{
	failing_file = "";
	resources_read("{'memory':{'limit':4096,'swap':4095}}");
	assert_int_equal(cgroup_v1_set(&cgroup, &spec.linux_.resources, &last_error), -EINVAL);
	assert_events("");
	spec.linux_.resources.memory.swap++;
	assert_ok(cgroup_v1_set(&cgroup, &spec.linux_.resources, &last_error), &last_error);
	assert_contains(events, "memory.memsw.limit_in_bytes 4096");
}

STUB(cgroup_create, int,
     (const char *root, const char *path, const struct spec_resources *r, unsigned flags,
      struct cgroup *ret, struct err *e),
     (*ret = cgroup, 0));
STUB(cgroup_delegate, int, (const struct cgroup *c, uid_t owner, struct err *e), event("delegate"));

static void only_a_writable_v2_cgroup_in_its_own_namespace_is_delegated(void **state)
{
	struct launched_container c = CONTAINER_INIT;
	struct spec_mount *mount = spec.mounts.v = xcalloc(1, sizeof *mount);

	spec.mounts.n = 1;
	mount->type = xstrdup("cgroup");
	for (int obstacle = 0; obstacle < 6; obstacle++) {
		const struct namespaces ns = {.cgroup = obstacle != 1, .user = obstacle == 2};

		cgroup.v2 = obstacle != 3;
		spec.process.user.uid = geteuid() + (obstacle != 4);
		if (obstacle == 5)
			spec_strs_add(&mount->options, "ro");
		assert_int_equal(
			launch_create_cgroup(&(struct launch){.spec = &spec}, &ns, &c, NULL), 0);
		assert_events(obstacle ? "" : "delegate");
	}
}

/* ---- Denied system calls ---- */

static long failing_call;

STUB(prctl, int, (int option, ...), 0);

WRAP(syscall);
long wrap_syscall(long number, ...)
{
	va_list args;
	long a[6];

	if (number == SYS_setgroups || number == SYS_setresgid || number == SYS_setresuid) {
		errno = -failing_status;
		return number == failing_call ? -1 : 0;
	}
	va_start(args, number);
	for (size_t i = 0; i < ARRAY_LEN(a); i++)
		a[i] = va_arg(args, long);
	va_end(args);
	if (number == SYS_execveat) {
		int seals = fcntl((int)a[0], F_GET_SEALS);

		(void)event("execute %s",
			    seals > 0 && (seals & F_SEAL_WRITE) ? "sealed" : "unsealed");
		errno = EPERM;
		return -1;
	}
	return real_syscall(number, a[0], a[1], a[2], a[3], a[4], a[5]);
}

static int user_set(long call, int status, size_t groups)
{
	failing_call = call;
	failing_status = status;
	return process_set_user(&(struct process){.spec = &spec.process, .n_gids = groups}, NULL);
}

static void only_the_denial_of_an_empty_group_list_is_tolerated(void **state)
{
	assert_int_equal(user_set(SYS_setgroups, -EPERM, 0), 0);
	assert_int_equal(user_set(SYS_setgroups, -EPERM, 1), -EPERM);
	assert_int_equal(user_set(SYS_setgroups, -ENOMEM, 0), -ENOMEM);
	assert_int_equal(user_set(SYS_setresgid, -EPERM, 0), -EPERM);
	assert_int_equal(user_set(SYS_setresuid, -EAGAIN, 0), -EAGAIN);
}

STUB(mount_clone_path, int, (const char *path, bool recursive, struct err *e), -EPERM);
STUB(fstatfs, int, (int fd, struct statfs *ret), (*ret = (struct statfs){0}, 0)); /* writable */

static void a_runtime_that_cannot_mount_executes_a_sealed_copy_of_itself(void **state)
{
	assert_int_equal(self_protect((char *[]){dir, NULL}, &last_error), -EPERM);
	assert_events("execute sealed");
}

/* ---- Filling a tmpfs ---- */

static void directories_are_copied_down_to_the_depth_of_a_layer(void **state)
{
	auto_buf path = BUF_INIT(4096);

	(void)buf_adds(&path, "from");
	for (int i = 0; i < LIMIT_LAYER_DEPTH; i++)
		(void)buf_adds(&path, "/d");
	for (int excess = 0; excess < 2; excess++) {
		char name[] = "to-XXXXXX";
		auto_close int from = -1, to = open(mkdtemp(name), O_RDONLY | O_CLOEXEC);

		assert_int_equal(dir_make(buf_text(&path), 0700, NULL), 0);
		from = open("from", O_RDONLY | O_CLOEXEC);
		assert_int_equal(rootfs_copy_up(from, to, false, &last_error), excess ? -ELOOP : 0);
		(void)buf_adds(&path, "/d");
	}
}

/* ---- Another OCI runtime ---- */

static const char *runtime_log;
static int runtime_status, exit_code;

STUB(external_bundle_write, int,
     (const struct external *x, const struct launch *l, struct spec *s, struct err *e), 0);

WRAP(program_run);
int wrap_program_run(char *const *argv, const int stdio[3], struct err *e)
{
	assert_int_equal(file_write_unsynced(AT_FDCWD, "runtime.log", runtime_log,
					     strlen(runtime_log), 0600),
			 0);
	(void)event("%s", argv[6]);
	return runtime_status;
}

static int create_with(int status, const char *log)
{
	struct launched_container c;

	runtime_status = status;
	runtime_log = log;
	exit_code = 0;
	return external_create(&(struct external){.container = dir},
			       &(struct launch){.spec = &spec}, &spec, &c, &exit_code, &last_error);
}

static void a_runtimes_last_message_decides_the_exit_code(void **state)
{
	assert_int_equal(
		create_with(1, "{\"msg\":\"a\"}\n{\"msg\":\"executable file not found\"}\nx"),
		-ECANCELED);
	assert_int_equal(exit_code, 127);
	assert_events("create; delete");
	assert_int_equal(create_with(1, "{\"msg\":\"cannot mount\"}"), -ECANCELED);
	assert_int_equal(exit_code, 0);
	assert_int_equal(create_with(3, "garbage"), -ECANCELED);
	assert_contains(last_error.msg, "create failed with exit status 3");
}

static void a_runtime_is_told_to_clean_up_unless_it_hangs(void **state)
{
	assert_int_equal(create_with(-ETIMEDOUT, ""), -ETIMEDOUT);
	assert_events("create");
	assert_int_equal(create_with(0, ""), -EPROTO);
	assert_contains(last_error.msg, "did not report a process ID");
	assert_events("create; delete");
	spec.process.terminal = true;
	assert_int_equal(mkdir("console.sock", 0700), 0);
	assert_int_equal(create_with(0, ""), -EADDRINUSE);
	assert_events("delete");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST_WITH_RIG(rare_limits_reach_their_files_or_fail),
		TEST_WITH_RIG(the_swap_limit_of_v1_may_equal_the_memory_limit),
		TEST_WITH_RIG(only_a_writable_v2_cgroup_in_its_own_namespace_is_delegated),
		TEST_WITH_RIG(only_the_denial_of_an_empty_group_list_is_tolerated),
		TEST_WITH_RIG(a_runtime_that_cannot_mount_executes_a_sealed_copy_of_itself),
		TEST_WITH_RIG(directories_are_copied_down_to_the_depth_of_a_layer),
		TEST_WITH_RIG(a_runtimes_last_message_decides_the_exit_code),
		TEST_WITH_RIG(a_runtime_is_told_to_clean_up_unless_it_hangs),
	};

	return RUN_TESTS(tests);
}
