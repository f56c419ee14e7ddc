/*
 * The routes below /stacks, which are Shoal's extension to the Engine API.
 */
#pragma once

/* A service's image as its Compose file names it. */
#define LABEL_STACK_IMAGE "com.docker.stack.image"

struct api_router;
struct api_swarm;

void api_stacks_add(struct api_router *r, struct api_swarm *swarm);
