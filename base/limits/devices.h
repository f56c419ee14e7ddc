/*
 * Limits of device requests, external runtimes and security profiles.
 */
#pragma once

#define LIMIT_CDI_FILE (4u << 20) /* bytes in one CDI specification */
#define LIMIT_CDI_VALUES 200000u  /* values in one YAML specification, with aliases expanded */
#define LIMIT_CDI_DEPTH 16u       /* levels of nesting in one YAML specification */
#define LIMIT_GPU_COUNT 1024      /* GPUs that one request asks for by number */
#define LIMIT_RUNTIME_CALL_MS                                              \
	30000 /* one call of an external OCI runtime or of apparmor_parser \
	       */
