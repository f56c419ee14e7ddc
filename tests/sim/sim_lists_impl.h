/*
 * The lists workload: clients append to lists that Raft replicates.
 *
 * A list records the order of its own writes, so every history can be checked completely. This
 * header is shared by the state machine (sim_lists.c) and the clients and checker
 * (sim_lists_clients.c).
 */
#pragma once

#include "sim/sim_node.h"
#include "sim/sim_workload.h"

#define LISTS 6
#define LIST_STEPS (LISTS - 1) /* the list that only the step function writes */
#define CLIENTS 6

extern const struct sim_program lists_program;

struct list {
	uint32_t *values;
	size_t count, cap;
};

struct lists {
	struct sim_node *node;
	struct list list[LISTS];
	uint64_t version; /* number of changes applied */
	unsigned pins;
};

/* An encoded append: u8 list, 3 zero bytes, u32 value, u32 expected length of the list. */
#define CHANGE_LEN 12

void lists_change(struct proposal *p, unsigned list, uint32_t value, size_t expect);
uint64_t list_digest(const struct list *l, size_t count);
