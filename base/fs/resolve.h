/*
 * The two kinds of path look-up that need support in a confined process.
 *
 * seccomp cannot read the flags of openat2(), because they are in memory, but it can compare their
 * address. The flags that give no access to a file's content therefore have fixed addresses in
 * read-only memory. A confined process also has no /proc, through which some calls must name a
 * descriptor.
 */
#pragma once

#include <linux/openat2.h>

#define RESOLVE_PERMITTED_COUNT 4
/* The only arguments of openat2() that shoal-unpack may use. Each has O_PATH or O_DIRECTORY. */
extern const struct open_how resolve_permitted[RESOLVE_PERMITTED_COUNT];
/* Calls openat2(), with an equal entry of that table if there is one. Returns -1 and sets errno. */
int resolve_open(int dir, const char *path, const struct open_how *how);

/* The path of the directory that lists this process's descriptors, normally "/proc/self/fd". */
extern const char *resolve_fd_dir;
