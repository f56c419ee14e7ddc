/*
 * The parameters and headers of POST /build.
 */
#pragma once

#include "api/router.h"
#include "builder/builder.h"

struct classic_options {
	struct build_request request; /* `classic` is false for version=2 */
	struct build_exports exports;
	bool quiet;
	bool has_upload; /* the body is the context */
	/* See classic_upload.h. Both are build IDs, or NULL. */
	char *takes_upload, *offers_upload;
	char *session; /* version=2 only; may be NULL */
	char *logins;  /* the header X-Registry-Config, or NULL */
};

/* Reads the request into the zeroed `ret`. Call classic_options_done() even after a failure. */
int classic_options_read(const struct api_req *r, struct classic_options *ret, struct err *e);
void classic_options_done(struct classic_options *o);

/* Finds the credentials for a registry's domain. `ret` stays empty if there are none. */
int classic_options_login(const struct classic_options *o, const char *domain,
			  struct registry_login *ret, struct err *e);
