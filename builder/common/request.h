/*
 * What a client asks the builder to do, whichever protocol it speaks.
 */
#pragma once

#include "base/table/table.h"

/* The value of `context` for a context that the client uploads as one stream. */
#define BUILD_UPLOAD_PREFIX "http://buildkit-session/"

/* An output, or a location of a remote cache, with BuildKit's type and attribute names. */
struct build_target {
	char *type;
	struct strmap attrs;
};
struct build_targets {
	LIST_OF(struct build_target) list;
};
extern const struct table build_target_table;
extern const struct table build_targets_table;

#define BUILD_FORCED_SUFFIX "?no-cache"

/* The result of another build, which a named context refers to as "input:KEY". */
struct build_prior_result {
	char *chain;  /* "CHAIN@ORIGIN" of its build_state, and the suffix if that is forced */
	char *config; /* its image configuration, as JSON; may be NULL */
};

/* Settings of the containers that RUN steps use. Zero means the daemon's default. */
struct build_run_options {
	char *network;       /* "host", "none", the name of a network, or "container:ID" */
	struct strs hosts;   /* "name=address" */
	struct strs ulimits; /* "name=soft:hard" */
	char *hostname;
	char *cgroup_parent;
	char *cpuset_cpus, *cpuset_mems;
	int64_t memory, memory_swap, shm_size; /* bytes */
	int64_t cpu_shares, cpu_period, cpu_quota;
	bool allow_host_network; /* RUN --network=host */
	bool allow_insecure;     /* RUN --security=insecure */
};

struct build_request {
	/* A git or HTTP URL, or an upload. NULL for the client's directory `context_mount`. */
	char *context;
	char *context_mount;
	char *dockerfile_mount; /* NULL if the Dockerfile is in the context */
	char *dockerfile;       /* its path there; NULL for "Dockerfile" */
	struct strmap contexts; /* named contexts, with the values of BuildKit's "context:NAME" */
	struct strmap context_keys; /* what identifies a context's directory; "" is the main one */
	MAP_OF(struct build_prior_result) inputs;

	char *target;          /* NULL for the last stage */
	struct strs platforms; /* empty for the host's */
	struct strmap args, labels;
	int64_t *epoch_s; /* SOURCE_DATE_EPOCH; set when the Dockerfile has been planned */

	bool pull;     /* ask the registry even if a base image is present */
	bool no_cache; /* for all stages */
	struct strs no_cache_stages;
	struct build_targets cache_from;
	struct strs warnings;    /* about options that were dropped; the build reports them */
	bool refuse_policy_file; /* fail if a remote context has a policy for its Dockerfile */

	/* Build one stage at a time, and report every instruction, as the classic API does. */
	bool classic;
	bool squash; /* merge the layers above the base image into one */
	struct build_run_options run;
};
extern const struct table build_request_table;
