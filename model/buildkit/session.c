/*
 * Field tables of BuildKit's messages. See session.h.
 */
#include "model/buildkit/session.h"

#define T struct bk_policy_verdict
static const struct field policy_verdict_fields[] = {
	FIELD_BYTES(T, 1, decision, NULL, 0),
	FIELD_BYTES(T, 2, metadata_request, NULL, 0),
};
#undef T
TABLE_DEFINE(bk_policy_verdict, policy_verdict_fields);

#define T struct bk_name
static const struct field name_fields[] = {
	FIELD_STR(T, 1, name, NULL, 0),
};
#undef T
TABLE_DEFINE(bk_name, name_fields);

#define T struct bk_credentials
static const struct field credentials_fields[] = {
	FIELD_STR(T, 1, username, NULL, 0),
	FIELD_STR(T, 2, secret, NULL, FIELD_SECRET),
};
#undef T
TABLE_DEFINE(bk_credentials, credentials_fields);

#define T struct bk_secret
static const struct field secret_fields[] = {
	FIELD_BYTES(T, 1, data, NULL, FIELD_SECRET),
};
#undef T
TABLE_DEFINE(bk_secret, secret_fields);
