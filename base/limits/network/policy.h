/*
 * Limits of network policies.
 */
#pragma once

#define LIMIT_POLICY_RULES 64  /* rules in one label */
#define LIMIT_POLICY_TEXT 2048 /* bytes of one label, which each task's table entry repeats */
