/*
 * Limits of users' regular expressions.
 */
#pragma once

/* steps of all name filters on one object, or of a container's log options; about 20 ms */
#define LIMIT_PATTERN_STEPS 1000000u
