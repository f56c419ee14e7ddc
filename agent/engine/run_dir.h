/*
 * A container's runtime directory.
 *
 * It holds the shim's input (config.json and shim.json) and a tmpfs with the task's secrets and
 * configs. These functions block, so call them on the thread pool.
 */
#pragma once

#include "agent/engine/engine.h"
#include "runtime/container/shim/shim_config.h"
#include "runtime/container/spec/spec.h"

#define RUN_DIR_VOLUMES "volumes" /* the subdirectory in which volume subpaths are mounted */

/* Creates the directory and writes both files. */
int run_dir_write(const char *dir, const struct spec *spec, const struct shim_config *shim,
		  struct err *e);
/* Reads both files. The caller frees `spec` and `shim` only on success. */
int run_dir_read(const char *dir, struct spec *spec, struct shim_config *shim, struct err *e);
/* Mounts a tmpfs below `dir` and writes the files to it. The secret variables come last. `userns`
 * maps their owners, unless it is NULL. */
int run_dir_files(const char *dir, const struct engine_files *files, const struct id_maps *userns,
		  struct err *e);
/* Returns the path of file number `index`. The caller frees it. */
char *run_dir_file(const char *dir, size_t index);
/* Returns the mount point for the volume subpath of mount `index`. The caller frees it. */
char *run_dir_volume(const char *dir, size_t index);
/* Unmounts everything at those mount points. */
int run_dir_volumes_unmount(const char *dir, struct err *e);
/* Unmounts those and the tmpfs, and removes the directory. */
int run_dir_remove(const char *dir, struct err *e);
