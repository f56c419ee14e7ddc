/*
 * Private definitions of the orchestrator for replicated services.
 */
#pragma once

#include "manager/controller/controller_impl.h"

/* The state of one scale-down. It starts zeroed, reads the slots, and then chooses among them. */
struct shrink {
	size_t read; /* the next slot to read */
	struct shrink_candidate *candidates;
	struct idset nodes; /* of the candidates, with their numbers */
	uint32_t *chosen;   /* slots in removal order; NULL until they have been chosen */
	size_t n;           /* the number of candidates, and later of chosen slots */
	size_t removed;     /* the chosen slots before this index are empty */
	uint64_t replicas;  /* the count for which they were chosen */
	bool by_number;     /* remove the highest slots, wherever they run */
};

/* Reads further slots, and counts them in *looks. Returns false if it needs another step. */
bool shrink_read(struct shrink *s, const struct store *store, const struct slot_service *service,
		 size_t *visits);
/* Chooses `excess` of the slots that were read. */
void shrink_choose(struct shrink *s, size_t excess);
void shrink_done(struct shrink *s);
