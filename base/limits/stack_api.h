/*
 * Limits of the routes below /stacks.
 */
#pragma once

#define LIMIT_STACK_LOOKUPS 8u /* images that one request resolves at the same time */
