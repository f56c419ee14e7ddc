/*
 * Limits of volume plugins.
 */
#pragma once

#define LIMIT_PLUGINS 64                 /* plugins that are discovered */
#define LIMIT_PLUGIN_CALLS 256           /* concurrent calls of one plugin */
#define LIMIT_PLUGIN_CALL_MS 120000      /* timeout of a call that changes a volume, as in Docker */
#define LIMIT_PLUGIN_QUERY_MS 10000      /* timeout of an activation, a listing or a lookup */
#define LIMIT_PLUGIN_RESPONSE (4u << 20) /* bytes of a response */
#define LIMIT_PLUGIN_FILE (64u << 10)    /* bytes of a .spec or .json file */
#define LIMIT_PLUGIN_REFUSALS 8          /* refusals before an Unmount or Remove is given up */
#define LIMIT_VOLUME_NAME 255            /* bytes of a volume's name */
