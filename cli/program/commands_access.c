/*
 * The commands for tokens, OIDC rules, people, quotas and the audit log, and their flags.
 *
 * Regenerate the reference pages after changing a table.
 */
#include "cli/program/commands.h"

static const struct flag oidc_login_flags[] = {
	{"cert-dir", 0, FLAG_STRING,
	 "Write a client certificate to this directory, and print only the token's name"},
};
static const struct flag oidc_set_flags[] = {
	{"audience", 0, FLAG_STRING,
	 "Required value of the claim aud, such as this swarm's DNS name"},
	{"callback", 0, FLAG_LIST,
	 "The CLI's redirect URI (default http://127.0.0.1:8250/callback/HOST)"},
	{"claim", 0, FLAG_LIST, "Require a claim (NAME=VALUE); * matches any text"},
	{"clear", 0, FLAG_LIST,
	 "Clear a provider's callback, client-secret, issuer-ca, keys-url, scope or trust-email"},
	{"client-id", 0, FLAG_STRING, "Let people sign in through this client of the issuer"},
	{"client-secret-file", 0, FLAG_STRING,
	 "Read the client's secret from this file, or - for STDIN"},
	{"expires", 0, FLAG_STRING, "Lifetime of the API tokens (default 15m, or 8h for people)"},
	{"grant", 0, FLAG_LIST, "Allow an exception, such as exec or publish=8000-8100"},
	{"issuer", 0, FLAG_STRING, "URL of the issuer, exactly as in the claim iss"},
	{"issuer-ca", 0, FLAG_STRING, "Verify the issuer's server with the CAs in this file"},
	{"keys-url", 0, FLAG_STRING, "URL of the issuer's keys (default from discovery)"},
	{"owner-claim", 0, FLAG_STRING,
	 "Claim that only your jobs have, if Shoal does not know it"},
	{"role", 0, FLAG_STRING, "Role of the API tokens (read, deploy, or admin for people)"},
	{"scope", 0, FLAG_LIST, "Request this scope besides openid, instead of the default ones"},
	{"stack", 0, FLAG_LIST, "Limit the API tokens to this stack"},
	{"trust-email", 0, FLAG_BOOL, "Trust the provider's addresses without email_verified"},
};
static const struct flag token_ca_flags[] = {
	{"rotate", 0, FLAG_BOOL,
	 "Replace the API CA first, which invalidates all its certificates"},
};
static const struct flag token_create_flags[] = {
	{"cert-dir", 0, FLAG_STRING,
	 "Also write ca.pem, cert.pem and key.pem to this directory, for DOCKER_CERT_PATH"},
	{"expires", 0, FLAG_STRING, "Lifetime of the token, such as 90d or 12h (default never)"},
	{"grant", 0, FLAG_LIST, "Allow an exception, such as exec or publish=8000-8100"},
	{"role", 0, FLAG_STRING, "Role of the token (read, deploy, admin)"},
	{"stack", 0, FLAG_LIST, "Limit the token to this stack, or to a pattern such as pr-*"},
};
static const struct flag token_update_flags[] = {
	{"expires", 0, FLAG_STRING, "New lifetime from now, such as 90d, 12h or never"},
	{"grant-add", 0, FLAG_LIST, "Add a grant"},
	{"grant-rm", 0, FLAG_LIST, "Remove a grant"},
	{"stack-add", 0, FLAG_LIST, "Add a stack or a pattern"},
	{"stack-rm", 0, FLAG_LIST, "Remove a stack or a pattern"},
};
static const struct flag token_inspect_flags[] = {FORMAT_F};
static const struct flag token_ls_flags[] = {FORMAT, QUIET};
static const struct flag token_filter_flags[] = {
	{"filter", 'f', FLAG_FILTER, "Filter by person or creator (NAME=VALUE)"}, FORMAT, QUIET};
static const struct flag person_ls_flags[] = {FORMAT, NO_TRUNC, QUIET};
static const struct flag audit_flags[] = {
	{"filter", 'f', FLAG_FILTER,
	 "Filter by caller, person, operation, object, change, node or result (NAME=VALUE)"},
	FORMAT,
	NO_TRUNC,
	{"since", 0, FLAG_STRING, "Show records since a timestamp or relative time (e.g. 42m)"},
	{"tail", 'n', FLAG_STRING, "Number of records to show from the end (default all)"},
	{"until", 0, FLAG_STRING, "Show records before a timestamp or relative time (e.g. 42m)"},
};
static const struct flag quota_set_flags[] = {
	{"constraint", 0, FLAG_LIST, "Permit only the nodes that match (\"\" permits all)"},
	{"cpus", 0, FLAG_STRING, "Total of the tasks' CPU limits, or \"unlimited\""},
	{"default-cpus", 0, FLAG_CPUS, "CPU limit of a task whose service sets none"},
	{"default-memory", 0, FLAG_BYTES, "Memory limit of a task whose service sets none"},
	{"default-pids", 0, FLAG_UINT, "Process limit of a task whose service sets none"},
	{"memory", 0, FLAG_STRING, "Total of the tasks' memory limits, or \"unlimited\""},
	{"tasks", 0, FLAG_STRING, "Number of tasks, or \"unlimited\""},
	{"userns", 0, FLAG_BOOL, "Give every task a user namespace"},
};
static const struct flag quota_inspect_flags[] = {FORMAT_F};
static const struct flag quota_ls_flags[] = {FORMAT, QUIET};

/* clang-format off */
static const struct command commands[] = {
	{"audit", NULL, "[OPTIONS]", "Show the swarm's log of writes and refused requests",
	 cli_audit, F(audit_flags), 0, 0, false},

	{"oidc inspect", NULL, "[OPTIONS] RULE [RULE...]",
	 "Display detailed information on one or more OIDC rules",
	 cli_oidc_inspect, F(token_inspect_flags), 1, -1, false},
	{"oidc login", NULL, "[OPTIONS] RULE",
	 "Exchange the identity token on STDIN for an API token, and print that",
	 cli_oidc_login, F(oidc_login_flags), 1, 1, false},
	{"oidc ls", "oidc list", "[OPTIONS]", "List OIDC rules",
	 cli_oidc_ls, F(token_ls_flags), 0, 0, false},
	{"oidc rm", "oidc remove", "RULE [RULE...]", "Remove OIDC rules, and revoke their tokens",
	 cli_oidc_rm, NO_FLAGS, 1, -1, false},
	{"oidc set", NULL, "[OPTIONS] RULE", "Create or replace a rule that trusts an issuer's jobs or people",
	 cli_oidc_set, F(oidc_set_flags), 1, 1, false},

	{"person ls", "person list", "[OPTIONS]", "List the people with tokens, and the removed ones",
	 cli_person_ls, F(person_ls_flags), 0, 0, false},
	{"person readmit", NULL, "PERSON [PERSON...]", "Let removed people sign in again",
	 cli_person_readmit, NO_FLAGS, 1, -1, false},
	{"person rm", "person remove", "PERSON [PERSON...]", "Revoke people's tokens, and refuse their sign-ins",
	 cli_person_rm, NO_FLAGS, 1, -1, false},

	{"quota inspect", NULL, "[OPTIONS] STACK [STACK...]", "Display quotas and their usage in detail",
	 cli_quota_inspect, F(quota_inspect_flags), 1, -1, false},
	{"quota ls", "quota list", "[OPTIONS]", "List quotas with their usage",
	 cli_quota_ls, F(quota_ls_flags), 0, 0, false},
	{"quota rm", "quota remove", "STACK [STACK...]", "Remove one or more quotas",
	 cli_quota_rm, NO_FLAGS, 1, -1, false},
	{"quota set", NULL, "[OPTIONS] STACK",
	 "Limit a stack, or all stacks of a pattern such as 'pr-*' together",
	 cli_quota_set, F(quota_set_flags), 1, 1, false},

	{"token ca", NULL, "[OPTIONS]", "Print the certificates with which clients verify the API",
	 cli_token_ca, F(token_ca_flags), 0, 0, false},
	{"token cert", NULL, "TOKEN DIRECTORY", "Write a client certificate for a token to a directory",
	 cli_token_cert, NO_FLAGS, 2, 2, false},
	{"token confirm", NULL, "", "Accept the tokens and OIDC rules that a restore has brought back",
	 cli_token_confirm, NO_FLAGS, 0, 0, false},
	{"token create", NULL, "[OPTIONS] NAME", "Create an API token and print it",
	 cli_token_create, F(token_create_flags), 1, 1, false},
	{"token inspect", NULL, "[OPTIONS] TOKEN [TOKEN...]",
	 "Display detailed information on one or more API tokens",
	 cli_token_inspect, F(token_inspect_flags), 1, -1, false},
	{"token ls", "token list", "[OPTIONS]", "List API tokens",
	 cli_token_ls, F(token_filter_flags), 0, 0, false},
	{"token rm", "token remove", "TOKEN [TOKEN...]", "Revoke one or more API tokens",
	 cli_token_rm, NO_FLAGS, 1, -1, false},
	{"token update", NULL, "[OPTIONS] TOKEN", "Change the stacks, grants or expiry of an API token",
	 cli_token_update, F(token_update_flags), 1, 1, false},
};
/* clang-format on */
const struct command_set cli_access_commands = {F(commands)};
