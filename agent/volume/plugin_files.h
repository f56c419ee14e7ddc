/*
 * Discovery of plugins.
 *
 * As in Docker, a plugin is a socket NAME.sock in /run/docker/plugins, or a file NAME.spec or
 * NAME.json with its address in /etc/docker/plugins or /usr/lib/docker/plugins. The file may also
 * be in a subdirectory NAME. A file in any other subdirectory is the plugin DIRECTORY/NAME. These
 * functions block.
 */
#pragma once

#include "base/table/table.h"

struct plugin_file {
	char *name, *path;
	uint64_t stamp; /* changes when the file is replaced, as when the plugin restarts */
};
struct plugin_files {
	struct plugin_file *v;
	size_t n;
};

/* Fills the zeroed `ret`. `root` is a prefix of the directories, normally "". */
void plugin_files_scan(const char *root, struct plugin_files *ret);
void plugin_files_done(struct plugin_files *files);
/* Returns the plugin that a driver's name means, or NULL. */
const struct plugin_file *plugin_files_find(const struct plugin_files *files, const char *driver);
/* Returns a socket that is connected or still connecting to the plugin, or -errno. */
int plugin_file_connect(const struct plugin_file *file, struct err *e);
