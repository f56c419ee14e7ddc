/*
 * Limits of users' regular expressions.
 */
#pragma once

/* steps of all filters on one object, or of a container's log options; about 60 ms */
#define LIMIT_PATTERN_STEPS 1000000u
/* steps of all name filters of a list in one event-loop iteration; about 3 s */
#define LIMIT_PATTERN_LIST_STEPS 50000000u
