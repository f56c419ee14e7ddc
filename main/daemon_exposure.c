/*
 * Reports exposed ports and blocked proxy ports (model/wire/exposure.h) for `shoald --check`.
 */
#include "main/daemon_exposure.h"

#include <string.h>
#include <unistd.h>

#include "base/http/http_client.h"
#include "base/limits/network/exposure.h"
#include "base/mem.h"
#include "main/daemon.h"
#include "model/wire/exposure.h"
#include "net/firewall/bypassed.h"
#include "net/firewall/listing.h"

static void report(const struct host_check *c, enum finding_level level, const char *text,
		   const char *remedy)
{
	c->found(c->arg, &(struct finding){level, "firewall", text, remedy});
}

static const char *socket_url(const struct daemon_options *o)
{
	STRS_EACH (url, &o->hosts) {
		if (strncmp(url, "unix://", strlen("unix://")) == 0)
			return url;
		if (strcmp(url, "fd://") == 0)
			return DAEMON_SOCKET;
	}
	return NULL;
}

/* Returns the daemon's GET /info, or NULL. Connecting would activate a daemon that is stopped. */
static json_t *daemon_info(const struct daemon_options *o)
{
	const struct http_call call = {
		.method = "GET", .path = "/info", .timeout_ms = LIMIT_CHECK_DAEMON_MS};
	struct http_client *client;
	struct http_answer answer;
	struct err e = ERR_INIT;
	json_t *info = NULL;

	if (!o->pidfile || !daemon_pidfile_live(o->pidfile, "shoald") || !socket_url(o) ||
	    http_client_new(socket_url(o), &client, &e) < 0)
		return NULL;
	if (http_client_call(client, &call, &answer, &e) == 0) {
		info = json_loadb(buf_text(&answer.body), answer.body.len, 0, NULL);
		http_answer_done(&answer);
	}
	http_client_free(client);
	return info;
}

static void blocked_proxy_report(const json_t *info, const struct host_check *c)
{
	const json_t *warning;
	size_t i;

	json_array_foreach (json_object_get(info, "Warnings"), i, warning) {
		auto_free char *text = NULL;
		const char *remedy =
			blocked_proxy_split(str_or_empty(json_string_value(warning)), &text);

		if (remedy)
			report(c, FINDING_WARNING, text, remedy);
	}
}

static void ports_report(const json_t *info, const struct host_check *c, const char *firewall)
{
	auto_free char *summary =
		xasprintf("published ports can bypass %s. " EXPOSURE_CAVEAT, firewall);
	const json_t *warning;
	size_t i, count = 0;

	/* Without a daemon that knows of the firewall, any port may be exposed. */
	if (!json_object_get(info, "BypassedFirewall")) {
		report(c, FINDING_WARNING, summary, exposure_remedies[EXPOSURE_MESH]);
		return;
	}
	json_array_foreach (json_object_get(info, "Warnings"), i, warning) {
		auto_free char *text = NULL;
		const char *remedy =
			exposure_split(str_or_empty(json_string_value(warning)), &text);

		if (remedy)
			report(c, FINDING_WARNING, text, remedy);
		count += remedy != NULL;
	}
	if (!count)
		report(c, FINDING_OK, "every published port is restricted or marked as public",
		       NULL);
}

void daemon_exposure_check(const struct daemon_options *o, const struct host_check *c)
{
	json_auto_t *rules = json_array();
	json_auto_t *info = NULL;
	struct err e = ERR_INIT;
	const char *firewall;
	int rc;

	if (geteuid() != 0) {
		report(c, FINDING_SKIPPED, "cannot be checked without root",
		       "run the check as root");
		return;
	}
	rc = listing_foreign_rules(rules, &e);
	firewall = net_bypassed_name(net_bypassed_nftables(rules) | net_bypassed_legacy(-1));
	info = daemon_info(o);
	blocked_proxy_report(info, c);
	if (firewall)
		ports_report(info, c, firewall);
	else if (rc < 0)
		report(c, FINDING_SKIPPED, err_text(&e), NULL);
	else
		report(c, FINDING_OK, "no ufw, and no rules in DOCKER-USER", NULL);
}
