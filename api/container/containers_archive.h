/*
 * The API of `docker cp`.
 */
#pragma once

#include "api/router.h"

/* Handles HEAD, GET and PUT /containers/{id}/archive. */
void container_archive_handler(struct api_req *r);
