/*
 * Shoal's own labels.
 *
 * Features for which the Engine API has no field are configured with labels that begin with
 * "shoal.", so that Docker's clients and Compose files can use them. labels.def has one row for
 * each. Parsing, validation, warnings, the token policy, feature levels, the flags of `service
 * create` and the reference page all come from it.
 *
 * A label is active if it is present with a value other than its default.
 */
#pragma once

#include "base/table/table.h"

#define LABEL_PREFIX "shoal."

enum label_scope {
	LABEL_SCOPE_SERVICE,
	LABEL_SCOPE_CONTAINER,
	LABEL_SCOPE_NETWORK, /* a driver option, strictly speaking */
	LABEL_SCOPE_SECRET,  /* or a config */
	LABEL_SCOPE_NODE,
};

/* The syntax of a value, and the number that label_read() makes of it. */
enum label_type {
	LABEL_TEXT,     /* any text, unless the label has a LABEL_CHECK; 0 */
	LABEL_CHOICE,   /* one of `choices`; its index */
	LABEL_INTEGER,  /* decimal digits */
	LABEL_DECIMAL,  /* "12.5", with at most three decimal places; thousandths */
	LABEL_SIZE,     /* "256m"; bytes */
	LABEL_DURATION, /* "1h30m"; ns */
};

/* Who may set a label. */
enum label_access {
	LABEL_ADMIN,         /* only callers that are not limited to stacks */
	LABEL_TOKEN,         /* scoped tokens too */
	LABEL_TOKEN_CHECKED, /* scoped tokens, if manager/access/policy_labels.c allows the value */
};

enum label_mode { LABEL_MODE_ANY, LABEL_MODE_REPLICATED, LABEL_MODE_JOB };

/* Which values of a label protect a service's volumes better. See protection.h. */
enum label_protects {
	LABEL_PROTECTS_NOTHING,
	LABEL_PROTECTS_IF_SET,
	LABEL_PROTECTS_IF_HIGHER, /* by label_number() */
	LABEL_PROTECTS_IF_LOWER,  /* likewise, but any value is better than none */
	LABEL_PROTECTS_IF_MORE_OFTEN,
	LABEL_PROTECTS_IF_KEPT_LONGER,
};

struct label {
	const char *name;
	enum label_scope scope;
	enum label_type type;
	const char *help; /* may quote literals in backticks */

	const char *choices[4];
	int64_t min, max;       /* the range of a numeric type */
	const char *values;     /* describes the valid values; derived for CHOICE and INTEGER */
	const char *must_be;    /* words the error as "NAME must be ..." instead */
	const char *by_default; /* the value if the label is absent, or NULL */
	const char *if_unset;   /* for the reference: the behaviour if there is no default */

	const char *family;     /* a prefix: the row stands for all labels that begin with it */
	const char *needs;      /* a label without which this one is refused */
	const char *reserves;   /* a prefix below which unknown labels are refused */
	const char *mode_error; /* the reason if the label is active in another mode than `mode` */
	enum label_mode mode;
	bool misplaced_is_error; /* a container label that is refused as a service label */

	enum label_protects protects; /* no rollback weakens such a label */
	enum label_access access;
	uint32_t manager_level; /* the feature level that an active label needs on all managers */
	/* The level that it needs on a task's node, or on all nodes if it is a service label. */
	uint32_t node_level;
};
/* Ends with a row whose name is NULL. */
extern const struct label label_table[];

/* A flag of `service create` and `service update` that sets a label. */
struct label_flag {
	const char *label, *flag;
	bool is_bool; /* it sets "true" or "false" */
	bool is_list; /* it can be repeated, and sets its values with commas between them */
};
/* Ends with a row whose label is NULL. */
extern const struct label_flag label_flags[];

/* Defines the names, and declares the checks, which return 0 or a negative errno. */
#define LABEL_ROW(name, scope, type, help, ...)
#define LABEL_FLAG(name, flag, type, help)
#define LABEL_CHECK(name, function) int function(const struct strmap *labels, struct err *e);
#include "model/value/labels.def"
#undef LABEL_CHECK
#define LABEL_CHECK(name, function)

/* Returns the row of a label, or NULL. Named routes share the first route's rows. */
const struct label *label_find(const char *name);
/* Returns a phrase that describes the valid values. The caller frees it. */
char *label_values(const struct label *l);
bool label_is_active(const struct label *l, const struct strmap *labels);
/* Returns whether `name` equals `prefix`, or continues it after a dot. */
bool label_is_below(const char *name, const char *prefix);

/* Getters. `name` must be in the table. */

/* Returns the label's text, its default, or NULL. It is valid until `labels` changes. */
const char *label_text(const struct strmap *labels, const char *name);
/* Returns whether the label's text or default is `value`. */
bool label_is(const struct strmap *labels, const char *name, const char *value);
/* Parses the label or its default; without either, `ret` is unchanged. Returns 0 or -EINVAL. */
int label_read(const struct strmap *labels, const char *name, int64_t *ret, struct err *e);
/*
 * Returns the parsed label, its default, or 0. An invalid value counts as absent, because older
 * managers stored some labels without validation.
 */
int64_t label_number(const struct strmap *labels, const char *name);

/* Converts YAML's and Python's "True", "TRUE", "False" and "FALSE" in boolean labels to lower case.
 */
void labels_normalize(struct strmap *labels);
/*
 * Validates labels against the rows of a scope, without calling their LABEL_CHECK functions. `mode`
 * is the service's, or LABEL_MODE_ANY if it has none of the others. Returns 0 or -EINVAL.
 */
int labels_check(const struct strmap *labels, enum label_scope scope, enum label_mode mode,
		 struct err *e);
/* Validates only the values of the known labels below `prefix`. Returns 0 or -EINVAL. */
int label_family_check(const struct strmap *labels, const char *prefix, struct err *e);
/* Appends a warning for each "shoal." label that the scope does not have, with the nearest name. */
void labels_warn(const struct strmap *labels, enum label_scope scope, struct strs *warnings);
