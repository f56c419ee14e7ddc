/*
 * Finding shoal-unpack. See daemon_unpack.h.
 *
 * A release has the program in lib/, beside its loader and libraries; see launcher.c. Other builds
 * have it beside the daemon.
 */
#include "main/daemon_unpack.h"

#include <limits.h>
#include <sys/auxv.h>

#include "base/fs/below.h"
#include "base/log.h"
#include "runtime/image/unpack/process.h"

#ifdef __aarch64__
#define LOADER "ld-linux-aarch64.so.1"
#else
#define LOADER "ld-linux-x86-64.so.2"
#endif

void daemon_unpack_open(void)
{
	const bool bundled = !getauxval(AT_BASE);
	struct unpack_config config = {NULL, bundled ? LOADER : NULL, LIMIT_UNPACK_STALL_MS};
	auto_free char *path = NULL;
	struct err e = ERR_INIT;
	char exe[PATH_MAX];
	ssize_t n = readlink("/proc/self/exe", exe, sizeof exe - 1);

	exe[MAX_OF(n, (ssize_t)0)] = '\0';
	exe[path_parent_len(exe)] = '\0';
	config.program = path = xasprintf("%s/%s" UNPACK_PROGRAM, exe, bundled ? "../lib/" : "");
	if (unpack_configure(&config, &e) < 0)
		log_warn("%s", err_text(&e));
}
