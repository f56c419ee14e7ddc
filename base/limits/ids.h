/*
 * Lengths of object IDs and names.
 */
#pragma once

#define ID_CLUSTER_LEN 25 /* base36 characters of a swarm object ID */
#define ID_HOST_LEN 64    /* hex characters of a container, image or network ID */
#define NAME_MAX_LEN 63   /* characters of a service, node or network name (a DNS label) */
