/*
 * Private definitions of the orchestrator for replicated services.
 */
#pragma once

#include "manager/controller/controller_impl.h"

/* An ordered list of slots to process, with a cursor. */
struct slot_plan {
	uint64_t *v;
	size_t n, pos;
};

struct replicated_service {
	char *id;
	struct slot_plan shrink;
	UT_hash_handle hh;
};

struct controller_replicated {
	struct controller controller;
	struct slots slots;
	struct idset dirty; /* services */
	struct replicated_service *services;
};

void slot_plan_add(struct slot_plan *p, uint64_t slot);
void slot_plan_done(struct slot_plan *p);

/* Chooses `excess` slots to remove and appends them to `ret` in removal order. */
void replicated_choose(const struct slot_service *service, size_t excess, struct slot_plan *ret);
