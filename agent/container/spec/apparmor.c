/*
 * AppArmor profiles. See apparmor.h.
 */
#include "agent/container/spec/apparmor.h"

#include <fcntl.h>
#include <pthread.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>

#include "agent/container/spec/container_check.h"
#include "agent/probe/probe.h"
#include "base/file.h"
#include "base/spawn.h"
#include "runtime/container/process/program.h"

#define APPARMOR_TEXT_MAX 8192

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER; /* held while the profile is loaded */

const char *apparmor_profile_of(const struct host_config *h)
{
	struct security security;

	if (!engine_host_features()->apparmor_parser)
		return NULL;
	if (security_read(h, &security, NULL) == 0 && str_is_set(security.apparmor_profile))
		return security.apparmor_profile;
	return h->privileged ? APPARMOR_UNCONFINED : APPARMOR_DEFAULT;
}

/*
 * The profile restricts what Docker's does: mounting, signalling and tracing processes outside
 * containers, and writing to the parts of /proc and /sys that belong to the host. A deny rule
 * cannot have exceptions, so patterns spell out every other name.
 */
void apparmor_default_write(const char *daemon, struct buf *ret)
{
	/* Without a fixed ABI, the rules would mean different things to different parsers. */
	if (access("/etc/apparmor.d/abi/3.0", R_OK) == 0)
		buf_adds(ret, "abi <abi/3.0>,\n");
	buf_addf(ret,
		 "profile " APPARMOR_DEFAULT " flags=(attach_disconnected,mediate_deleted) {\n"
		 "  capability,\n"
		 "  file,\n"
		 "  network,\n"
		 "  # seccomp cannot refuse these families in socketcall(), which 32-bit x86 has.\n"
		 "  deny network alg,\n"
		 "  deny network vsock,\n"
		 "  unix,\n"
		 "  umount,\n"
		 "  deny mount,\n"
		 "  signal peer=" APPARMOR_DEFAULT ",\n"
		 "  signal set=(exists),\n"
		 "  signal (receive) peer={unconfined,runc,crun,snap.docker.dockerd},\n"
		 "  signal (receive) peer=\"%s\",\n"
		 "  ptrace peer=" APPARMOR_DEFAULT ",\n"
		 "  ptrace (readby,tracedby),\n"
		 "  # /proc is writable only below /proc/PID and /proc/sys.\n"
		 "  deny /proc/* w,\n"
		 "  deny /proc/{[^1-9s/]*,s[^y/]*,sy[^s/]*,sys[^/]*}/** w,\n"
		 "  deny /proc/{sysrq-trigger,kcore} rwklx,\n"
		 "  # Of /proc/sys, only kernel/shm* is writable.\n"
		 "  deny /proc/sys/[^k]** w,\n"
		 "  deny /proc/sys/kernel/{[^s]**,s[^h]**,sh[^m]**} w,\n"
		 "  # Of /sys, only fs/cgroup is writable.\n"
		 "  deny /sys/{[^f]*,f[^s]*,fs/[^c]*,fs/c[^g]*}/** wklx,\n"
		 "  deny /sys/{firmware,kernel/security,devices/virtual/powercap}/** rwklx,\n"
		 "}\n",
		 daemon);
}

/* The kernel lists each profile as "NAME (MODE)". */
static bool apparmor_is_loaded(const char *name)
{
	FILE *f = fopen(PROBE_APPARMOR_PROFILES, "re");
	auto_free char *line = NULL;
	size_t size = 0, n = strlen(name);
	bool found = false;

	while (f && !found && getline(&line, &size, f) > 0)
		found = strncmp(line, name, n) == 0 && strncmp(line + n, " (", 2) == 0;
	if (f)
		(void)fclose(f);
	return found;
}

/* Returns the name of the daemon's own profile. The caller frees it. */
static char *apparmor_own_profile(void)
{
	auto_buf label = BUF_INIT(APPARMOR_TEXT_MAX / 2);

	if (file_read_at(AT_FDCWD, "/proc/self/attr/apparmor/current", &label) < 0 || !label.len)
		return xstrdup(APPARMOR_UNCONFINED);
	return xstrndup(label.p, strcspn(label.p, " \n"));
}

static int apparmor_default_load(struct err *e)
{
	char *const argv[] = {(char *)engine_host_features()->apparmor_parser, (char *)"--replace",
			      (char *)"--skip-cache", NULL};
	auto_close int in = -1;
	auto_close int out = memfd_create("output", MFD_CLOEXEC);
	auto_free char *daemon = apparmor_own_profile();
	auto_buf text = BUF_INIT(APPARMOR_TEXT_MAX);
	char output[256] = "";
	int rc;

	apparmor_default_write(daemon, &text);
	in = out < 0 ? -errno : spawn_input(text.p, text.len);
	if (in < 0)
		return err_code(e, in, "cannot write the AppArmor profile " APPARMOR_DEFAULT);
	rc = program_run(argv, (const int[]){in, out, out}, e);
	if (rc <= 0)
		return rc;
	(void)!pread(out, output, sizeof output - 1, 0);
	return err_set(e, -EIO,
		       "cannot load the AppArmor profile " APPARMOR_DEFAULT
		       ": %.*s; to run without "
		       "it, use --security-opt apparmor=unconfined",
		       (int)strcspn(output, "\n"), output);
}

int apparmor_default_update(struct err *e)
{
	int rc;

	pthread_mutex_lock(&lock);
	rc = apparmor_is_loaded(APPARMOR_DEFAULT) ? apparmor_default_load(e) : 0;
	pthread_mutex_unlock(&lock);
	return rc;
}

int apparmor_ensure(const char *name, struct err *e)
{
	int rc;

	if (strcmp(name, APPARMOR_DEFAULT) != 0)
		return apparmor_is_loaded(name)
			       ? 0
			       : err_set(e, -EINVAL,
					 "the AppArmor profile %.128s is not loaded; load it with "
					 "apparmor_parser",
					 name);
	pthread_mutex_lock(&lock);
	rc = apparmor_is_loaded(name) ? 0 : apparmor_default_load(e);
	pthread_mutex_unlock(&lock);
	return rc;
}
