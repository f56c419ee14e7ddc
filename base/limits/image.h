/*
 * Limits of images, layers, archives and registries.
 */
#pragma once

#define LIMIT_IMAGE_REF 1024          /* characters of a reference as a user writes it */
#define LIMIT_IMAGE_NAME 255          /* characters of a repository's name with its registry */
#define LIMIT_IMAGE_TAG 128           /* characters of a tag */
#define LIMIT_IMAGE_CONFIG (4u << 20) /* bytes of an image's configuration, manifest or index */
#define LIMIT_IMAGE_LAYERS 125      /* layers of an image: what one overlay mount is sure to take */
#define LIMIT_ARCHIVE_MEMBERS 65536 /* members of an image archive */
#define LIMIT_ARCHIVE_HASHERS 4     /* threads that hash them */
#define LIMIT_ARCHIVE_IMAGES 1024   /* images of an archive, and manifests of an index */
#define LIMIT_ARCHIVE_CONFIGS (64u << 20) /* bytes of all configurations of an archive */
#define LIMIT_TOKENS 256                  /* logins and tokens of registries that are remembered */
#define LIMIT_FETCHES 64                  /* blobs fetched at once, whatever the settings say */
#define LIMIT_PUSHERS 16                /* threads of one push; the settings allow fewer uploads */
#define LIMIT_PULLS 32                  /* images pulled at once; each has a thread */
#define LIMIT_REPOSITORY_TAGS 10000     /* tags of a repository that are pulled together */
#define LIMIT_LONG_JOBS 12              /* loads, imports and commits that use the pool at once */
#define LIMIT_ARCHIVES 64               /* archives that a daemon gives out at once */
#define LIMIT_LAYER_ENTRIES 4000000     /* members of a layer's tar */
#define LIMIT_LAYER_DEPTH 128           /* folders on the way to a file of a layer */
#define LIMIT_LAYER_STEPS 512           /* folders and links followed on the way to one */
#define LIMIT_LAYER_BYTES (1LL << 40)   /* bytes of a layer's files, and of its tar */
#define LIMIT_LAYER_HEADERS (32u << 20) /* bytes of the names of a layer's folders */
