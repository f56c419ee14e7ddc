/*
 * The version of the programs that do not link the generated one, such as the tests. See version.h.
 */
#include "base/version.h"

const char build_version[] = SHOAL_VERSION;
const char build_commit[] = "";
const char build_time[] = "";
