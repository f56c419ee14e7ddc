/*
 * Lengths of object IDs and names.
 */
#pragma once

#define ID_CLUSTER_LEN 25 /* base36 characters of an object's id (Swarm's form) */
#define ID_HOST_LEN 64    /* hex characters of a container, image or network id */
#define NAME_MAX_LEN 63   /* a service's, node's or network's name: a DNS label */
