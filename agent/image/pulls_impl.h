/*
 * State shared by the files of agent/image that talk to registries.
 */
#pragma once

#include "agent/image/transfer.h"
#include "runtime/registry/pull/fetch.h"

struct question;

struct pulls {
	struct engine *engine;
	struct registry *registry;
	struct fetcher *fetcher;
	struct transfers works, pushes;
	struct question *questions;
};

/* Cancels all registry queries in progress. */
void questions_cancel(struct pulls *p);
