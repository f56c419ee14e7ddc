/*
 * Parsers for structured flag values.
 *
 * They turn mounts, networks, ports, ulimits and labels into the API's structs. Their only other
 * inputs are the process's environment and working directory.
 */
#pragma once

#include "model/swarm/task_spec.h"

/*
 * Calls `take` for each "key=value" or "key" in a comma-separated list, until it fails. Keys are
 * lowercased, and the value of a bare key is NULL.
 */
int each_option(const char *text,
		int (*take)(const char *key, const char *value, void *data, struct err *e),
		void *data, struct err *e);
/*
 * Makes a path that starts with '.' ("./data", "..") absolute, because the daemon has a different
 * working directory. Other text is copied unchanged. The caller frees the result.
 */
char *path_from_here(const char *text);

/* These parse one flag value into `ret`. They return 0, or -EINVAL with a message. */
int mount_parse(const char *text, struct mount *ret, struct err *e);
int network_parse(const char *text, struct network_attachment *ret, struct err *e);
int port_parse(const char *text, struct endpoint_spec *ret, struct err *e);
/* Parses "NAME" or "source=NAME,target=PATH,uid=N,gid=N,mode=OCTAL". The caller frees the name. */
int file_parse(const char *text, char **ret_name, struct file_target *ret, struct err *e);
int ulimit_parse(const char *text, struct ulimit *ret, struct err *e);
/*
 * Adds "KEY=value" or "KEY". A bare key gets its value from this process's environment. If it is
 * not set there, it is added bare, which unsets the image's variable.
 */
void env_add(struct strs *env, const char *text);
/* Adds "key=value" to the map. A bare "key" gets an empty value. */
void label_put(struct strmap *m, const char *text);
