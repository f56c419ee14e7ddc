/*
 * Bugs that the life cycle once had, put back to prove that the simulation detects them. README.md
 * describes them. host.c has FLAW_PORTS_LATE.
 */
#include "agent/container/exec/exec_live.h"
#include "agent/engine/shim_link.h"
#include "sim/container/rig.h"
#include "unit/wrap.h"

static enum flaw selected;

bool flaw_is(enum flaw flaw)
{
	return selected == flaw;
}

bool flaw_select(const char *name)
{
	static const char *const names[FLAWS] = {
		[FLAW_ATTACH_EARLY] = "attach-early",   [FLAW_INPUT_DROPPED] = "input-dropped",
		[FLAW_EXEC_FREED] = "exec-freed",       [FLAW_EXEC_UNENDED] = "exec-unended",
		[FLAW_PORTS_LATE] = "ports-late",       [FLAW_STREAM_EARLY] = "stream-early",
		[FLAW_ATTACH_MISSED] = "attach-missed",
	};

	for (selected = FLAWS - 1; selected != FLAW_NONE; selected--)
		if (name && strcmp(name, names[selected]) == 0)
			return true;
	return !name;
}
