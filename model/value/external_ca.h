/*
 * External certificate authorities.
 *
 * CAConfig.ExternalCAs lists cfssl servers that sign node certificates in the managers' place. The
 * cluster stores the list as JSON (struct ca_settings).
 */
#pragma once

#include "base/table/table.h"

struct external_ca {
	char *protocol;
	char *url;
	struct strmap options; /* "profile" and "label" of the signing request */
	char *cert;            /* PEM of the root that it signs with; empty: the current root */
};
extern const struct table external_ca_table;

struct external_cas {
	LIST_OF(struct external_ca) list;
};
extern const struct table external_cas_table;

#define auto_external_cas CLEANUP(external_cas_done) struct external_cas

/* Parses and validates `json`, which may be NULL, into the zeroed `ret`. Returns 0 or -EINVAL. */
int external_cas_read(const char *json, struct external_cas *ret, struct err *e);
/* Returns the list as JSON, or NULL if it is empty. The caller frees it. */
char *external_cas_write(const struct external_cas *cas);
void external_cas_done(struct external_cas *cas);
