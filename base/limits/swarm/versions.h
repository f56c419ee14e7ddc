/*
 * Limits of a service's history.
 */
#pragma once

#define LIMIT_VERSIONS 10u /* versions of a service, including the current one */
/* bytes of a replaced spec that is kept; it shares a Raft entry with three other specs */
#define LIMIT_VERSION_SPEC (128u << 10)
#define LIMIT_VERSION_IMAGES 4096u /* images of replaced versions that a prune spares */
