/*
 * Copying flag values into specs.
 *
 * Services and containers share these helpers. A flag that was not given leaves its destination
 * unchanged.
 */
#pragma once

#include "base/mem.h"
#include "cli/flags.h"
#include "model/swarm/task_spec.h"

/* Returns the optional part of a spec that `p` points to, after allocating it if it is NULL. */
#define SPEC_PART(p) ((p) ? (p) : ((p) = xcalloc(1, sizeof *(p))))

/* These set `*dst` if the flag was given, freeing any previous allocation. */
void spec_opt_i64(int64_t **dst, const struct flags *f, const char *name);
void spec_opt_u64(uint64_t **dst, const struct flags *f, const char *name);
void spec_opt_bool(bool **dst, const struct flags *f, const char *name);
void spec_bool(bool *dst, const struct flags *f, const char *name);
void spec_text(char **dst, const struct flags *f, const char *name);
void spec_number(int64_t *dst, const struct flags *f, const char *name);
/* These add the flag's values to a list or, as "key=value" pairs, to a map. */
void spec_list(struct strs *dst, const struct flags *f, const char *name);
void spec_labels(struct strmap *dst, const struct flags *f, const char *name);
/* These add variables to `env`, replacing earlier definitions: one, --env-file, or that and --env.
 */
void spec_env_put(struct strs *env, const char *text);
int spec_env_files(struct strs *env, const struct flags *f, struct err *e);
int spec_env(struct strs *env, const struct flags *f, struct err *e);
/* Adds the lines of --label-file and then the values of --label. The environment is not used. */
int spec_label_lines(struct strs *labels, const struct flags *f, struct err *e);
/* Replaces `dst` with the flag's value split into words. Quotes protect spaces. */
void spec_words(struct strs *dst, const struct flags *f, const char *name);
/*
 * Applies --health-* and --no-healthcheck to `*h`, allocating it if needed. Returns -EINVAL if the
 * two are combined.
 */
int spec_health(struct healthcheck **h, const struct flags *f, struct err *e);
/* Removes the items that equal `key`, or that start with `key` followed by `sign`. */
void spec_remove(struct strs *list, const char *key, char sign);
