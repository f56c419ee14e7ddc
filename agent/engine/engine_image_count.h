/*
 * The number of images, for callers whose work must not grow with images or containers.
 */
#pragma once

#include "agent/engine/engine.h"

typedef void (*engine_images_counted)(void *arg, int status, int64_t n, const struct err *e);
void engine_image_count(struct engine *e, engine_images_counted done, void *arg);
