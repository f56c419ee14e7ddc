/*
 * The documents of a runtime directory: what the engine tells a shim (config.json, shim.json), and
 * the files of the swarm in memory that is mounted there. All of it blocks: on the pool.
 */
#pragma once

#include "agent/engine/engine.h"
#include "runtime/container/shim/shim_config.h"
#include "runtime/container/spec/spec.h"

#define RUN_DIR_VOLUMES "volumes" /* the subdirectory in which volume subpaths are mounted */

/* Writes both documents; the directory is made. */
int run_dir_write(const char *dir, const struct spec *spec, const struct shim_config *shim,
		  struct err *e);
/* Both are to be freed after 0 alone. */
int run_dir_read(const char *dir, struct spec *spec, struct shim_config *shim, struct err *e);
/* Puts the files into memory mounted below the directory. */
int run_dir_files(const char *dir, const struct engine_files *files, struct err *e);
/* Where the one of this index is; free() it. */
char *run_dir_file(const char *dir, size_t index);
/* Returns the mount point for the volume subpath of mount `index`. The caller frees it. */
char *run_dir_volume(const char *dir, size_t index);
/* Unmounts that memory and removes the directory. */
int run_dir_remove(const char *dir, struct err *e);
