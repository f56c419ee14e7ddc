/*
 * Limits of lookups through the host's getent(1).
 */
#pragma once

#define LIMIT_GETENT_MS 15000   /* time for one lookup */
#define LIMIT_GETENT_BYTES 4096 /* bytes of its output that are read */
