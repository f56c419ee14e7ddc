/*
 * Bugs that can be injected, to prove that the checks detect them. README.md lists them.
 */
#pragma once

#include <stdbool.h>

enum flaw {
	FLAW_NONE,
	FLAW_EARLY_STOP,
	FLAW_VOLUMES_UNREPORTED,
	FLAW_ROLLBACK_PREVIOUS,
	FLAW_UPDATE_TOO_MANY,
	FLAW_DOWNLOAD_UNREPORTED,
	FLAW_NO_PROBLEMS,
	FLAW_FAILURES_IGNORED,
	FLAW_NO_HOLD,
	FLAW_LEASE_IGNORED,
	FLAW_ALWAYS_DISCARD,
	FLAW_STANDBY_REUSED,
	FLAW_NO_RESUME,
	FLAW_RESULTS_ONCE,
	FLAW_VOLUME_CREATED,
};

/* The bug of all histories. */
extern enum flaw flaw;

/* Sets `flaw`. Returns false if no bug has this name. */
bool flaw_select(const char *name);
