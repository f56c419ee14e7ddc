/*
 * Placement constraints in Swarm's syntax, such as "node.labels.disk == ssd".
 *
 * The control API validates constraints by parsing them. The scheduler and the constraint enforcer
 * match them against nodes. All functions are pure.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>

#include "base/addr.h"
#include "base/err.h"
#include "base/table/table.h"
#include "model/swarm/node.h"

enum constraint_key {
	CONSTRAINT_UNKNOWN, /* a key that this version does not know; matches no node */
	CONSTRAINT_NODE_ID,
	CONSTRAINT_HOSTNAME,
	CONSTRAINT_IP,
	CONSTRAINT_ROLE,
	CONSTRAINT_OS,
	CONSTRAINT_ARCH,
	CONSTRAINT_NODE_LABEL,
	CONSTRAINT_ENGINE_LABEL,
};

struct constraint {
	enum constraint_key key;
	bool negate;          /* the operator is != */
	char *label;          /* label name, for the two label keys */
	char *value;          /* compared case-insensitively */
	struct net_prefix ip; /* for CONSTRAINT_IP; family 0 if the value is invalid */
};

struct constraints {
	struct constraint *v;
	size_t n;
};

/*
 * Parses `texts` into `ret`, which the caller frees with constraints_done(). On a syntax error,
 * returns -EINVAL and leaves `ret` empty.
 */
int constraints_parse(const struct strs *texts, struct constraints *ret, struct err *e);
void constraints_done(struct constraints *c);
/*
 * Parses the key of a placement preference, such as "node.labels.rack". The caller frees
 * ret->label; ret->value stays NULL. Returns -EINVAL for an invalid or unknown key, and for
 * node.ip.
 */
int spread_key_parse(const char *text, struct constraint *ret, struct err *e);
/* Returns the node's value for the constraint's key, or "" if it has none. */
const char *constraint_value(const struct constraint *c, const struct node *n);
/* Returns true if the node satisfies all constraints. A missing label counts as "". */
bool constraints_match(const struct constraints *c, const struct node *n);
