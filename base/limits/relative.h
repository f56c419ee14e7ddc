/*
 * Limits of the bind mounts with a relative source in one stack.
 */
#pragma once

/* Mounts, including those that show a nested source in its parent. Deciding them is quadratic. */
#define LIMIT_RELATIVE_MOUNTS 1000u
