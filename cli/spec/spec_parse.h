/*
 * Values of flags that have a form of their own (mounts, networks, ports, limits, labels) as the
 * structs of the API. Pure, but for this process's environment and working directory.
 */
#pragma once

#include "model/swarm/service.h"

/* Calls `take` for each "key=value" or "key" (value NULL) of a list with commas; keys in any case.
 */
int each_option(const char *text,
		int (*take)(const char *key, const char *value, void *data, struct err *e),
		void *data, struct err *e);
/*
 * A folder named from here on ("./data", "..") as a whole path, since the daemon stands elsewhere;
 * another text as it is. Free with free().
 */
char *path_from_here(const char *text);

/* One value of a flag, added to its list. -EINVAL with a sentence. */
int mount_parse(const char *text, struct mount *ret, struct err *e);
int network_parse(const char *text, struct network_attachment *ret, struct err *e);
int port_parse(const char *text, struct endpoint_spec *ret, struct err *e);
/* "NAME" or "source=NAME,target=PATH,uid=N,gid=N,mode=OCTAL". */
int file_parse(const char *text, char **ret_name, struct file_target *ret, struct err *e);
int ulimit_parse(const char *text, struct ulimit *ret, struct err *e);
/*
 * "KEY=value" and "KEY": then with the value of this process's own environment, and as it is where
 * there is none, which takes the image's away.
 */
void env_add(struct strs *env, const char *text);
/* "key=value" or "key" into the map. */
void label_put(struct strmap *m, const char *text);
