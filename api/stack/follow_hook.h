/*
 * The webhook with which a git server reports a push. It only starts a poll.
 */
#pragma once

#include "api/router.h"

void follow_hook_handler(struct api_req *r);
