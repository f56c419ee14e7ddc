/*
 * Finding shoal-unpack, the program that decompresses and extracts archives for the daemon.
 */
#pragma once

/* Logs a warning if it is missing. The daemon then still manages the existing containers. */
void daemon_unpack_open(void);
