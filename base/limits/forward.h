/*
 * Limits of port forwarding (`shoal port-forward`).
 */
#pragma once

#define LIMIT_FORWARD_CONNECTIONS 128     /* connections of one command */
#define LIMIT_NODE_FORWARDS 256           /* forwarded connections to the tasks of one node */
#define LIMIT_FORWARD_CONNECT_MS 5000     /* time that a task has to accept a connection */
#define LIMIT_FORWARD_WINDOW (256u << 10) /* unacknowledged bytes at which a sender pauses */
