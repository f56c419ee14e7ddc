/*
 * What the files of the images' handlers share. Included by api/images*.c alone.
 */
#pragma once

#include "agent/engine/engine.h"
#include "api/router.h"

/*
 * The query value "platform" as "os/arch[/variant]", in new memory; NULL where there is none, or
 * the client is older than it. 0 or -EINVAL with the reason.
 */
int images_platform(struct api_req *r, char **ret, struct err *e);
/* Goes on with `then`, at once without that value; refuses if the image `ref` is of another. */
void images_if_platform(struct api_req *r, const char *ref, void (*then)(struct api_req *r));

/* Adds an image as it is listed, with what it shares and its manifests where these are asked for.
 */
void images_list_item(const struct image *image, bool shared, bool manifests, struct buf *ret);

/* The name that "repo" and "tag" give, in new memory; NULL when they give none. */
char *images_name_arg(const struct api_req *r);

void image_create_handler(struct api_req *r);
void image_history_handler(struct api_req *r);
void image_prune_handler(struct api_req *r);
void image_load_handler(struct api_req *r);
/* POST /images/create?fromImage= */
void image_pull_handler(struct api_req *r);
/* POST /images/{name}/push */
void image_push_handler(struct api_req *r);
/* api/registries.c */
void registry_auth_handler(struct api_req *r);
void registry_inspect_handler(struct api_req *r);
void image_save_handler(struct api_req *r);
void images_save_handler(struct api_req *r);
