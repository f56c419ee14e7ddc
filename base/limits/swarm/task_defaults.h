/*
 * The limit of a swarm's TaskDefaults.
 */
#pragma once

#define LIMIT_TASK_DEFAULTS 4096u /* bytes of JSON; every task stores a copy */
