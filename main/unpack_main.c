/*
 * The startup of shoal-unpack. See unpack_main.h.
 */
#include "main/unpack_main.h"

#include <stdio.h>
#include <string.h>
#include <sys/prctl.h>

#include "runtime/container/seccomp/seccomp_confine.h"
#include "runtime/image/layer/decoder_remote.h"

static int confine(enum unpack_access access, const char *ids, struct err *e)
{
	const bool chroots = access == UNPACK_CHROOT || access == UNPACK_CHROOT_ALL_XATTRS;
	const struct confine_unpacker c = {
		.parent_pipe = UNPACK_FD_PARENT,
		.root = chroots ? UNPACK_FD_ROOT : -1,
		.files = access != UNPACK_NO_FILES,
		.all_xattrs = access == UNPACK_CHROOT_ALL_XATTRS,
		.uid = (uid_t)strtoul(ids, NULL, 10),
		.gid = (gid_t)strtoul(ids + strcspn(ids, ":") + 1, NULL, 10)};

	return seccomp_confine_unpacker(&c, e) < 0 ? err_wrap(e, "cannot confine " UNPACK_PROGRAM)
						   : 0;
}

void unpack_main(int argc, char **argv, const struct unpack_task *const *tasks,
		 void (*decode)(struct unpack_memory *memory))
{
	const char *name = argc == 3 && strchr(argv[2], ':') ? argv[1] : "";
	struct unpack_memory *memory;
	struct err e = ERR_INIT;

	while (*tasks && strcmp((*tasks)->name, name) != 0)
		tasks++;
	if (!*tasks && strcmp(name, DECODER_TASK) != 0) {
		(void)fputs("usage: " UNPACK_PROGRAM
			    " TASK UID:GID\nOnly shoald runs this program.\n",
			    stderr);
		_exit(EXIT_FAILURE);
	}
	(void)prctl(PR_SET_NAME, UNPACK_PROGRAM, 0L, 0L, 0L); /* it was started from a descriptor */
	memory = unpack_serve_map();
	if (!memory) {
		perror(UNPACK_PROGRAM ": cannot map the daemon's memory file");
		_exit(EXIT_FAILURE);
	}
	if (confine(*tasks ? (*tasks)->access : UNPACK_NO_FILES, argv[2], &e) < 0) {
		(void)unpack_serve_receive(&(struct unpack_header){0}, NULL);
		unpack_serve_error(memory, -EIO, &e);
	} else if (*tasks) {
		unpack_serve(memory, *tasks, UNPACK_FD_ROOT);
	} else {
		decode(memory);
	}
	_exit(EXIT_SUCCESS);
}
