/*
 * Limits of one-off jobs, which `shoal service run` creates.
 */
#pragma once

#define LIMIT_ONE_OFF_RUN_S 86400 /* default time after which an unfinished task is stopped */
#define LIMIT_ONE_OFF_NODE_S 300  /* wait for a suitable node, or for a node that is down */
#define LIMIT_ONE_OFF_CLIENT_S 60 /* wait of a prepared task for its client to attach */
#define LIMIT_ONE_OFF_KEEP_S 900  /* time that an ended job stays if no client removes it */
