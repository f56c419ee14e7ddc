/*
 * The value of --chmod: an octal number, or symbolic clauses as in POSIX chmod, without a umask.
 */
#pragma once

#include <stdbool.h>
#include <sys/types.h>

/* Changes the permissions in `*mode`, which is an st_mode. Returns false if `text` is invalid. */
bool chmod_apply(const char *text, mode_t *mode);
/*
 * Returns the mode of the directories that a copy creates on the way to its destination. As in
 * BuildKit, only the permission bits of an octal mode apply. `text` may be NULL.
 */
mode_t chmod_new_directory(const char *text);
