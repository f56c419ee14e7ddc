/*
 * What nodes say when they share images. The leader decides who takes an image from whom; the bytes
 * go from node to node. Used by manager/share, manager/session and agent/share.
 *
 * Taker                  Leader                  Sources
 *   report WANTS   ->
 *                          order LOOK     ->     (all nodes)
 *                                         <-       report HAS or LACKS
 *                  <-      order TAKE     ->
 *   STREAM_IMAGE: REQUEST ---------------->
 *                  <----------------------         DATA …, END
 *   report HAS     ->
 *
 * Reports and orders travel in sessions, and may be lost. A node repeats WANTS until it has the
 * image, and each is answered with the order that holds. So nothing of it is stored.
 *
 * The same two messages carry the requests that pin a tag (manager/session/pinning.h) and that
 * protect images from a prune. A request is repeated until its response arrives, which has the
 * same `query`.
 */
#pragma once

#include "base/table/table.h"
#include "model/value/image_pin.h"

/* Of a service's containers. "off": its nodes ask the registry alone. */
#define SHARE_LABEL "shoal.image-sharing"
#define SHARE_REPEAT_MS 2000 /* between two WANTS that say the same */

/* 1 for "on" and NULL, 0 for "off", else -EINVAL with a sentence about `what`. */
int share_setting_read(const char *what, const char *value, struct err *e);
/* Whether containers with these labels may have their image from other nodes. */
bool share_is_allowed(const struct strmap *labels);

/* Which image is meant. */
struct share_name {
	char *ref;      /* as the task has it */
	char *digest;   /* that it must prove to have; NULL: whatever has this tag */
	char *platform; /* of the node that wants it */
	struct table_rest *rest;
};
extern const struct table share_name_table;

/* On the wire: never renumber. */
enum share_state {
	SHARE_LACKS = 0, /* and does not want it, or not any more */
	SHARE_HAS = 1,
	SHARE_PENDING = 2,
	SHARE_FAILED = 3,    /* it wanted it, and did not get it */
	SHARE_NEEDS_PIN = 4, /* request: which image is `task` to run? */
	SHARE_PRUNES = 5,    /* request: which images do services name? */
	SHARE_FOUND = 6,     /* response to SHARE_SURVEY or SHARE_INSPECT */
};

/* Why a registry did not resolve a tag. On the wire: never renumber. */
enum share_registry {
	SHARE_REGISTRY_UNREACHABLE = 0,
	SHARE_REGISTRY_REFUSED = 1, /* no such tag, or access denied */
	SHARE_REGISTRY_BUSY = 2,    /* 429 or 5xx: it may have the tag */
};

/* For a member of a share_name that a request does not use. Older managers require them all. */
#define SHARE_UNUSED ((char *)"*")

struct share_report {
	struct share_name name;
	uint32_t state; /* enum share_state */
	char *node;     /* set by the manager that hears it */
	char *addr;     /* "IP:PORT" where it sends; ":PORT": at the address that it dials from */
	char *id;       /* of the image. With WANTS: it passes on what arrives; NULL: not yet */
	int64_t created_ns;
	/* With WANTS. */
	struct strs avoid; /* nodes that did not deliver */
	bool unlisted;     /* the registry was asked what the tag stands for, and does not say */
	bool at_registry;  /* it pulls from there */
	uint64_t rank;     /* of the last order: a new leader goes on with it */
	/* From SHARE_NEEDS_PIN on. */
	uint64_t query;
	char *task;
	struct image_pin *image; /* with FOUND; NULL: none was found */
	uint32_t registry;       /* with FOUND for INSPECT: enum share_registry */
	struct table_rest *rest;
};
extern const struct table share_report_table;

/* On the wire: never renumber. A node leaves alone what it does not know. */
enum share_kind {
	SHARE_WAIT = 0,
	SHARE_LOOKUP = 1,   /* who has it? */
	SHARE_RESOLVE = 2,  /* no manager has the tag: ask the registry what it stands for */
	SHARE_REGISTRY = 3, /* pull it from there */
	SHARE_TAKE = 4,     /* from these nodes, who hear it as their permission to send */
	SHARE_SURVEY = 5,   /* request: which image has this tag on the node, or does `task` run? */
	SHARE_INSPECT = 6,  /* request: which digest has this tag in its registry? */
	SHARE_PINNED = 7,   /* response to SHARE_NEEDS_PIN */
	SHARE_KEEP = 8,     /* response to SHARE_PRUNES */
};

struct share_source {
	char *node;
	char *addr;
	struct table_rest *rest;
};
extern const struct table share_source_table;

struct share_order {
	struct share_name name;
	uint32_t kind; /* enum share_kind */
	char *node;    /* who wants it. With LOOK and SURVEY: who is asked; NULL: all */
	uint64_t rank;
	char *id; /* with TAKE, for a name without a digest: which image it stands for */
	LIST_OF(struct share_source) sources;
	/* From SHARE_SURVEY on. */
	uint64_t query;
	char *task;
	struct bytes registry_auth; /* with INSPECT */
	struct image_pin *image;    /* with PINNED; NULL: the tag could not be resolved */
	struct strs keep;           /* with KEEP: names and IDs */
	struct table_rest *rest;
};
extern const struct table share_order_table;

/* Frames of a STREAM_IMAGE, which carries one request. A refusal is the stream's end. */
enum share_frame {
	SHARE_REQUEST = 1,
	SHARE_DATA = 2,  /* bytes */
	SHARE_END = 3,   /* no payload; the taker closes */
	SHARE_ALIVE = 4, /* no payload; now and then, as the source itself may wait for long */
};

struct share_request {
	struct share_name name;
	char *blob; /* a layer's digest; NULL: the image's offer (runtime/image/export/offer.h) */
	uint32_t layer; /* its place, from the bottom */
	uint64_t from;  /* bytes that the taker has already */
	struct table_rest *rest;
};
extern const struct table share_request_table;
