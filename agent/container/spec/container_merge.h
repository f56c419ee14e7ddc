/*
 * Lays a user's settings over those of the image, as docker does. Pure. Called by
 * container_create.c.
 */
#pragma once

#include "model/host/container.h"
#include "runtime/image/format/config.h"

/* What the user left out comes from the image; lists and maps are joined by name. */
void container_config_merge(struct container_config *c, const struct image_run *image);
/* Makes "80" "80/tcp" wherever a port is a key. */
void container_ports_name(struct container_config *c, struct host_config *h);
/* The program and its arguments, from entrypoint and command. -EINVAL if there is neither. */
int container_command(const struct container_config *c, char **ret_path, struct strs *ret_args,
		      struct err *e);
