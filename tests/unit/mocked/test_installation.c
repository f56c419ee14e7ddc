/*
 * Tests of agent/mover/files/installation.h and copy.h, with an error or a kill at every step.
 *
 * The node has the volumes "aa" and "bb". The copy has those and "cc".
 */
#include "unit/test.h"

#include <fcntl.h>
#include <sched.h>
#include <stdio.h>
#include <sys/mount.h>
#include <sys/wait.h>

#include "agent/mover/actions.h"
#include "agent/mover/files/copy.h"
#include "agent/mover/files/installation.h"
#include "agent/mover/mover.h"
#include "agent/volume/volume_plugin.h"
#include "base/clock.h"
#include "base/file.h"
#include "unit/wrap.h"

#define MOVER "volumes/.mover"
#define COPY MOVER "/standby-1"
#define OLD "aa=old bb=old "
#define NEW "aa=new aa.replaced=old bb=new bb.replaced=old cc=new "
#define STALE "aa=old aa.stale=new bb=old bb.stale=new cc.stale=new "
#define KILLED 9

static char top[] = "/var/tmp/shoal-installation-XXXXXX";
static struct engine engine;
static struct volume_order order;
static struct strs kept;
static struct err e;
static bool of_plugin;

static enum fault { FAIL_ONCE, FAIL_ALWAYS, KILL } fault;
static int steps_left; /* until the fault; negative for none */
static bool faulted;

static bool step_fails(void)
{
	if (steps_left < 0 || steps_left-- > 0)
		return false;
	if (fault == KILL)
		_exit(KILLED);
	steps_left = fault == FAIL_ALWAYS ? 0 : -1;
	faulted = true;
	errno = EIO;
	return true;
}

STUB(renameat2, int, (int a, const char *b, int c, const char *d, unsigned flags),
     step_fails() ? -1 : real_renameat2(a, b, c, d, flags));
STUB(renameat, int, (int a, const char *b, int c, const char *d),
     step_fails() ? -1 : real_renameat(a, b, c, d));
STUB(rename, int, (const char *a, const char *b), step_fails() ? -1 : real_rename(a, b));
STUB(unlinkat, int, (int a, const char *b, int c), step_fails() ? -1 : real_unlinkat(a, b, c));
STUB(fsync, int, (int fd), step_fails() ? -1 : 0);
STUB(syncfs, int, (int fd), step_fails() ? -1 : 0);
STUB(plugin_volume_recorded, bool,
     (struct volume_plugins * p, const char *name, struct volume *ret),
     of_plugin && (ret->driver = xstrdup("nfs")));

static void shell(const char *command)
{
	if (system(command) != 0)
		fail_msg("failed: %s", command);
}

/* Returns each volume's name without its time, and the content of its file. */
static const char *volumes_seen(void)
{
	static char text[256];
	FILE *p = popen(
		"cd volumes; for v in *; do printf '%s=%s ' ${v%-*} $(cat $v/_data/f); done", "r");

	text[fread(text, 1, sizeof text - 1, p)] = '\0';
	assert_int_equal(pclose(p), 0);
	return text;
}

static int reset(void **state)
{
	steps_left = -1;
	faulted = of_plugin = false;
	strs_done(&kept);
	strmap_set(&order.volumes, "aa", "");
	shell("rm -rf volumes/* " MOVER "; volume() { mkdir -p $1/_data; echo $2 >$1/_data/f; "
	      "echo '{\"Labels\":{\"is\":\"'$2'\"}}' >$1/volume.json; }; "
	      "for v in aa bb; do volume volumes/$v old; done; "
	      "for v in aa bb cc; do volume " COPY "/next/$v new; done");
	return copy_complete(COPY, 86400 * NS_PER_SEC, &e);
}

static int install(void)
{
	strs_done(&kept);
	return installation_run(&engine, &order, COPY, &kept, &e);
}

static int sweep(void)
{
	CLEANUP(strs_done) struct strs created = {0};

	copies_sweep(&engine, MOVER, &(struct strs){0}, &created);
	return 0;
}

static int discard(void)
{
	return copy_remove(COPY, &e);
}

static int keep_stale(void)
{
	CLEANUP(strs_done) struct strs created = {0};

	return copy_keep_stale(COPY, &created, &e);
}

/* Returns whether the function had that many steps. */
static bool killed_at(int step, int (*run)(void))
{
	int status;

	assert_int_equal(reset(NULL), 0);
	if (fork() == 0) {
		fault = KILL;
		steps_left = step;
		_exit(run() < 0);
	}
	assert_true(wait(&status) > 0);
	assert_true(status == 0 || WEXITSTATUS(status) == KILLED);
	return status != 0;
}

static void an_installation_keeps_what_it_replaces_and_is_done_once(void **state)
{
	for (int i = 0; i < 2; i++) {
		assert_ok(install(), &e);
		assert_string_equal(volumes_seen(), NEW);
		assert_int_equal(kept.n, 2);
	}
	shell("grep -q new volumes/aa/volume.json && grep '\"is\":\"old\"' "
	      "volumes/aa.*/volume.json | "
	      "grep '\"shoal.kept\":\"replaced\"' | grep -q '\"shoal.kept.from\":\"aa\"'");
	assert_int_equal(copy_stamp(COPY), 0);
	(void)sweep();
	assert_string_equal(volumes_seen(), NEW);
	assert_int_equal(access(COPY, F_OK), -1);
}

static void a_kill_at_any_step_leaves_the_old_or_the_new_volumes(void **state)
{
	int step = 0;

	for (; killed_at(step, install); step++) {
		assert_ok(mover_recover(&engine, &e), &e);
		assert_string_equal(volumes_seen(), installation_is_done(COPY, &e) ? NEW : OLD);
		assert_ok(install(), &e);
		assert_string_equal(volumes_seen(), NEW);
		assert_int_equal(kept.n, 2);
		shell("grep -q shoal.kept volumes/bb.*/volume.json");
	}
	assert_true(step > 10);
}

static void a_reported_failure_has_changed_nothing(void **state)
{
	int failures = 0, unfinished = 0;

	for (fault = FAIL_ONCE; fault <= FAIL_ALWAYS; fault++)
		for (int step = 0; step == 0 || faulted; step++) {
			int rc = reset(NULL);

			steps_left = step;
			rc = rc < 0 ? rc : install();
			steps_left = -1;
			unfinished += rc == INSTALLATION_UNFINISHED;
			if (rc < 0 && rc != INSTALLATION_UNFINISHED) {
				failures++;
				assert_ok(mover_recover(&engine, &e), &e);
				assert_string_equal(volumes_seen(), OLD);
				shell("! grep -q shoal.kept volumes/*/volume.json");
			}
			if (rc < 0)
				assert_ok(install(), &e);
			assert_string_equal(volumes_seen(), NEW);
		}
	assert_true(failures > 5 && unfinished > 5);
}

static void what_cannot_be_installed_is_refused(void **state)
{
	static const char *const cases[][3] = {
		{"rm -r " COPY "/current/cc", "", "there is no local volume cc"},
		{"mv " COPY "/current " COPY "/next", "", "no complete copy"},
		{"cd " COPY "/current/cc; rm -r _data; ln -s .. _data", "", "a link"},
		{"cd " COPY "/current/cc; rm volume.json; mkfifo volume.json", "", "is damaged"},
		{"echo '{\"Options\":{\"device\":\"x\"}}' >" COPY "/current/cc/volume.json", "",
		 "\"device\""},
		{"echo '{\"Options\":{\"size\":\"1m\"}}' >" COPY "/current/cc/volume.json", "",
		 "cannot limit the size of volume cc"},
		{"echo '{\"Options\":{\"device\":\"x\"}}' >volumes/bb/volume.json", "",
		 "\"device\""},
		{"echo '{\"Labels\":{\"com.docker.stack.namespace\":\"x\"}}' "
		 ">volumes/bb/volume.json",
		 "", "belongs to another stack"},
		{"true", "shop", "the copy cannot be used: volume aa lacks the label"},
		{"echo '{\"Labels\":{\"com.docker.stack.namespace\":\"shop\"}}' >" COPY
		 "/current/aa/volume.json",
		 "shop", "cannot be replaced: it lacks the label"},
	};

	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		assert_int_equal(reset(NULL), 0);
		shell(cases[i][0]);
		strmap_set(&order.volumes, "aa", cases[i][1]);
		assert_true(install() < 0);
		assert_contains(e.msg, cases[i][2]);
		assert_string_equal(volumes_seen(), OLD);
	}
	assert_int_equal(reset(NULL), 0);
	of_plugin = true;
	assert_int_equal(install(), -EEXIST);
	assert_contains(e.msg, "the plugin nfs");
}

static void an_unwanted_standby_copy_becomes_stale_volumes(void **state)
{
	for (int step = 0; killed_at(step, sweep); step++) {
		(void)sweep();
		assert_string_equal(volumes_seen(), STALE);
		shell("grep -q shoal.kept volumes/cc.stale-19700102T000000Z/volume.json");
	}
	assert_int_equal(access(COPY, F_OK), -1);
}

static void stale_volumes_are_finished_by_the_next_update_or_removal(void **state)
{
	for (int removes = 0; removes < 2; removes++) {
		for (int step = 0; killed_at(step, keep_stale); step++) {
			if (copy_stamp(COPY)) /* it has not begun */
				continue;
			shell("mkdir " COPY "/next");
			assert_ok(removes ? discard() : copy_complete(COPY, 1, &e), &e);
			assert_string_equal(volumes_seen(), STALE);
		}
	}
}

static void the_sweep_deletes_only_other_copies_that_are_not_kept(void **state)
{
	CLEANUP(strs_done) struct strs keep = {0};
	CLEANUP(strs_done) struct strs created = {0};

	shell("cp -a " COPY " " MOVER "/other; : >" MOVER "/.orders");
	shell(": >" MOVER "/stray");
	assert_ok(mover_recover(&engine, &e), &e);
	assert_int_equal(unlink(MOVER "/stray"), 0);
	strs_add(&keep, "standby-1");
	copies_sweep(&engine, MOVER, &keep, &created);
	shell("test \"$(ls -A " MOVER " | sort | xargs)\" = '.orders standby-1'");
	assert_string_equal(volumes_seen(), OLD);
	assert_int_equal(created.n, 0);
	copies_sweep(&engine, MOVER, &(struct strs){0}, &created);
	assert_int_not_equal(created.n, 0);
	STRS_EACH (name, &created)
		assert_non_null(strstr(name, ".stale-"));
}

static void a_copy_that_is_partly_deleted_is_not_complete(void **state)
{
	for (int step = 0; killed_at(step, discard); step++) {
		bool complete = copy_stamp(COPY);

		(void)sweep();
		assert_string_equal(volumes_seen(), complete ? STALE : OLD);
	}
}

static void the_size_limit_covers_the_installed_files(void **state)
{
	if (system("mkfs.ext4 -q -I 256 -O quota,project image 64M >/dev/null && "
		   "mount -o loop,prjquota image volumes 2>/dev/null") != 0)
		skip_because("this kernel has no project quotas");
	assert_int_equal(reset(NULL), 0);
	shell("cd " COPY "/current/cc; echo '{\"Options\":{\"size\":\"3m\"}}' >volume.json; "
	      "mkdir -m 777 _data/dir; head -c 2M /dev/zero >_data/dir/old");
	assert_ok(install(), &e);
	shell("cd volumes/cc/_data/dir; write() { setpriv --reuid 65534 "
	      "dd if=/dev/zero of=new bs=$1 count=1 2>/dev/null; }; write 512K && ! write 2M");
	assert_int_equal(umount("volumes"), 0);
}

static int top_remove(void **state)
{
	strmap_done(&order.volumes);
	strs_done(&kept);
	return chdir("/") < 0 || umount2(top, MNT_DETACH) < 0 ? -1 : rmdir(top);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup(an_installation_keeps_what_it_replaces_and_is_done_once,
				       reset),
		TEST(a_kill_at_any_step_leaves_the_old_or_the_new_volumes),
		TEST(a_reported_failure_has_changed_nothing),
		TEST(what_cannot_be_installed_is_refused),
		TEST(an_unwanted_standby_copy_becomes_stale_volumes),
		TEST(stale_volumes_are_finished_by_the_next_update_or_removal),
		cmocka_unit_test_setup(the_sweep_deletes_only_other_copies_that_are_not_kept,
				       reset),
		TEST(a_copy_that_is_partly_deleted_is_not_complete),
		TEST(the_size_limit_covers_the_installed_files),
	};

	if (unshare(CLONE_NEWNS) < 0 || mount(NULL, "/", NULL, MS_REC | MS_PRIVATE, NULL) < 0)
		return SKIP_TESTS(tests, NEEDS_PRIVILEGES);
	if (!mkdtemp(top) || mount("tmpfs", top, "tmpfs", 0, NULL) < 0 || chdir(top) < 0 ||
	    mkdir("volumes", 0755) < 0)
		return 1;
	engine.config.data_root = top;
	order.id = (char *)(uintptr_t) "order";
	strmap_set(&order.volumes, "bb", "");
	strmap_set(&order.volumes, "cc", "");
	return RUN_TESTS_WITH(tests, NULL, top_remove);
}
