/*
 * Finds out which user has opened a loopback connection. TCP has no SO_PEERCRED.
 */
#pragma once

#include <stdbool.h>

/* Returns whether the peer of this IPv4 socket is the user who ran this process, or sudo for it. */
bool ui_peer_is_user(int fd);
