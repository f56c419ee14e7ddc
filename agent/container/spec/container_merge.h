/*
 * Merges a user's container settings with the image's, as Docker does. The functions are pure.
 */
#pragma once

#include "model/host/container.h"
#include "runtime/image/format/config.h"

/* Fills unset fields from the image. Lists and maps are merged by key. */
void container_config_merge(struct container_config *c, const struct image_run *image);
/*
 * Merges likewise for a new container. The image's probe labels are left out with a warning,
 * because nothing has validated them. So is its health check's command if the user's label replaces
 * that.
 */
void container_config_inherit(struct container_config *c, const struct image_run *image,
			      struct strs *warnings);
/* Normalizes port keys such as "80" to "80/tcp". */
void container_ports_name(struct container_config *c, struct host_config *h);
/*
 * Builds the executable and arguments from the entrypoint and command. The caller frees both.
 * Returns -EINVAL if there is no command.
 */
int container_command(const struct container_config *c, char **ret_path, struct strs *ret_args,
		      struct err *e);
