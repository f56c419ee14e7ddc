/*
 * User and group lookup inside a container.
 *
 * The image's USER, or --user, is resolved against the image's own /etc/passwd and /etc/group,
 * which are opened with openat2() and parsed with size limits. The lookup runs in the container's
 * init or in an exec process, so the root file system is never mounted on the host.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/err.h"
#include "base/mem.h"
#include "runtime/container/spec/spec.h"

struct user_info {
	uint32_t uid;
	uint32_t gid;
	struct spec_u32s additional_gids;
	char *home; /* "/" if the user has no passwd entry */
	char *name; /* NULL if the user has no passwd entry */
};

void user_info_done(struct user_info *u);

/*
 * Resolves `user` in the root file system `root_fd`. It takes Docker's forms: "", "name", "uid",
 * "name:group", "uid:gid" and so on. `groups` is NULL or a NULL-terminated list of additional names
 * or numbers (--group-add). A numeric string is always an ID, never a name (CVE-2016-3697). Missing
 * files count as empty. So do unreadable ones for "0", the default user, because a container may
 * have /dev/null or a directory mounted there. Free `ret` with user_info_done().
 *
 * Returns -EINVAL for bad syntax or an ID above Docker's limit of 2^31-1, and -ENOENT for an
 * unknown name, with Docker's message "unable to find user x: no matching entries in passwd file".
 */
int user_resolve(int root_fd, const char *user, const char *const *groups, struct user_info *ret,
		 struct err *e);
/* Like user_resolve(), but takes the contents of the two files. */
int user_resolve_text(const char *passwd, size_t passwd_len, const char *group, size_t group_len,
		      const char *user, const char *const *groups, struct user_info *ret,
		      struct err *e);
