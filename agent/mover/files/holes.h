/*
 * Turning runs of zeros into holes, which restic 0.14 does not restore.
 */
#pragma once

#include "base/cancel.h"
#include "base/table/table.h"

/* Does so in a version (copy.h) that nothing else uses, and keeps the files' times. It blocks.
 */
int holes_punch(const char *dir, const struct strmap *volumes, struct cancel *cancel,
		struct err *e);
