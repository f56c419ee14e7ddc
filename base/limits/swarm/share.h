/*
 * Limits of image transfers between nodes.
 */
#pragma once

#define LIMIT_SHARE_SOURCES 4      /* seeders that a node downloads one image from at once */
#define LIMIT_SHARE_COPIES 2       /* copies of an image that a node uploads at once, in total */
#define LIMIT_SHARE_SENDS 32       /* layers that a node uploads at once; each has a thread */
#define LIMIT_SHARE_HOLDERS 256    /* nodes that the leader remembers as having an image */
#define LIMIT_SHARE_SEARCHES 1024  /* images that the leader tracks; requests for others wait */
#define LIMIT_SHARE_REPORT 4096    /* bytes of a node's report */
#define LIMIT_SHARE_LOOKUP_MS 3000 /* wait for nodes to report whether they have an image */
/* silence before the leader and a node give up on each other */
#define LIMIT_SHARE_SILENCE_MS 10000
#define LIMIT_SHARE_STALL_MS 60000    /* time without a frame before a transfer is abandoned */
#define LIMIT_SHARE_WAIT_MS 1800000   /* time without data while the seeder is still downloading */
#define LIMIT_SHARE_OFFERS 3          /* attempts to pull from peers before using the registry */
#define LIMIT_SHARE_REGISTRY_MS 10000 /* wait for a registry to resolve a tag that a node has */
#define LIMIT_SHARE_RESOLVE_MS 120000 /* the same wait if no node has the tag */
