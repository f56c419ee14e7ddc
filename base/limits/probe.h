/*
 * Limits of the probes that labels define.
 */
#pragma once

#define LIMIT_PROBE_PATH 1024     /* bytes of an HTTP probe's path and query */
#define LIMIT_PROBE_RESPONSE 8192 /* bytes that are read of its response, with the headers */
#define LIMIT_PROBE_OUTPUT 256    /* bytes of the status and body that are kept as its output */
