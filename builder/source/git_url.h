/*
 * The URLs of git repositories.
 */
#pragma once

#include "base/err.h"
#include "base/mem.h"

/* Returns whether a context with this location is a git repository. */
bool git_url_is_context(const char *url);

struct git_url {
	char *remote;      /* without the credentials of an HTTP URL, the query and the fragment */
	char *credentials; /* "user:password", decoded; or NULL */
	char *origin;      /* "https://host:port/" if the scheme is http or https; otherwise NULL */
	char *ref;         /* NULL for the default branch */
	char *subdir;      /* relative and clean; NULL for the whole repository */
	char *checksum;    /* a prefix of the expected commit, or NULL */
	bool keep_git_dir, no_submodules;
};

/*
 * Parses "REMOTE[?KEY=VALUE&...][#REF[:SUBDIR]]" into the zeroed `ret`, which the caller frees in
 * any case. REMOTE is an http, https, git or ssh URL, "user@host:path", or "github.com/path".
 */
int git_url_parse(const char *url, struct git_url *ret, struct err *e);
void git_url_done(struct git_url *u);
