/*
 * Lookups that tell a failure from an absent file.
 *
 * access() and readdir() report both in the same way, apart from errno. Code that takes an I/O
 * error or a lack of memory for absence returns incomplete results, or deletes what it still needs.
 */
#pragma once

#include <dirent.h>

/* Returns 1 if `path` exists, 0 if it does not, or -errno. Follows symbolic links. */
int file_exists(int dir, const char *path);

/*
 * Returns the next entry other than "." and "..", or NULL. Sets `*ret_error` to -errno if the
 * directory cannot be read, and otherwise to 0.
 */
const struct dirent *dir_next(DIR *dir, int *ret_error);
