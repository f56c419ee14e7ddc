/*
 * Limits of image transfers between nodes.
 */
#pragma once

#define LIMIT_SHARE_SOURCES 4      /* nodes from which one node takes an image at once */
#define LIMIT_SHARE_COPIES 2       /* of one image that a node sends at once, all parts added up */
#define LIMIT_SHARE_SENDS 32       /* layers that a node sends at once; each has a thread */
#define LIMIT_SHARE_HOLDERS 256    /* nodes that the leader remembers of those that have an image */
#define LIMIT_SHARE_SEARCHES 1024  /* images that it tracks; nodes that want others wait */
#define LIMIT_SHARE_REPORT 4096    /* bytes of a node's report */
#define LIMIT_SHARE_LOOKUP_MS 3000 /* milliseconds for nodes to say whether they have an image */
#define LIMIT_SHARE_SILENCE_MS 10000 /* until leader and node go on without each other */
#define LIMIT_SHARE_STALL_MS 60000   /* without a frame, until a transfer is given up */
#define LIMIT_SHARE_WAIT_MS 1800000  /* without a byte, while the source waits for it too */
#define LIMIT_SHARE_OFFERS 3         /* times that a pull begins anew before it asks the registry */
#define LIMIT_SHARE_REGISTRY_MS 10000 /* for a registry to resolve a tag, if a node has the tag */
#define LIMIT_SHARE_RESOLVE_MS 120000 /* likewise, if no node has it */
