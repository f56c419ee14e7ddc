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
 */
#pragma once

#include "base/table/table.h"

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
	SHARE_WANTS = 2,
	SHARE_FAILED = 3, /* it wanted it, and did not get it */
};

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
	struct table_rest *rest;
};
extern const struct table share_report_table;

/* On the wire: never renumber. A node leaves alone what it does not know. */
enum share_kind {
	SHARE_WAIT = 0,
	SHARE_LOOK = 1,     /* who has it? */
	SHARE_RESOLVE = 2,  /* no manager has the tag: ask the registry what it stands for */
	SHARE_REGISTRY = 3, /* pull it from there */
	SHARE_TAKE = 4,     /* from these nodes, who hear it as their permission to send */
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
	char *node;    /* who wants it. With LOOK: who is asked; NULL: all */
	uint64_t rank;
	char *id; /* with TAKE, for a name without a digest: which image it stands for */
	LIST_OF(struct share_source) sources;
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
	char *blob;     /* a layer's digest; NULL: the image's offer (runtime/image/offer.h) */
	uint32_t layer; /* its place, from the bottom */
	uint64_t from;  /* bytes that the taker has already */
	struct table_rest *rest;
};
extern const struct table share_request_table;
