/*
 * What those files of agent/image share that speak with registries.
 */
#pragma once

#include "agent/image/transfer.h"
#include "runtime/registry/fetch.h"

struct question;

struct pulls {
	struct engine *engine;
	struct registry *registry;
	struct fetcher *fetcher;
	struct transfers works, pushes;
	struct question *questions;
};

/* What runs is told to end. */
void questions_cancel(struct pulls *p);
