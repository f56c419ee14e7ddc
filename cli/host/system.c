/*
 * `version` and `info`.
 */
#include <inttypes.h>
#include <string.h>

#include "base/clock.h"
#include "base/limits/daemon.h"
#include "base/mem.h"
#include "base/version.h"
#include "cli/call.h"
#include "cli/format/template.h"
#include "cli/message.h"
#include "cli/text.h"
#include "cli/views.h"

/* GETs the API path `name`. Release `*ret` with json_decref(). */
static int get_json(struct cli *c, const char *name, json_t **ret, struct err *e)
{
	auto_buf path = CALL_PATH;

	path_add(&path, name);
	return call_json(c, buf_text(&path), 0, ret, e);
}

/* Prints one object according to --format ("json" or a template). Returns the exit status. */
static int print_formatted(struct cli *c, const json_t *v, const char *format)
{
	auto_buf b = BUF_INIT(LIMIT_HTTP_ANSWER);
	struct err e = ERR_INIT;

	if (template_run(strcmp(format, "json") == 0 ? "{{json .}}" : format, v, &b, &e) < 0)
		return cli_fail(c, &e);
	(void)fprintf(c->out, "%s\n", buf_text(&b));
	return 0;
}

/* version */

static void print_server(struct cli *c, const json_t *s)
{
	const json_t *part;
	size_t i;

	(void)fprintf(c->out,
		      "\nServer: Shoal\n Engine:\n"
		      "  Version:          %s\n"
		      "  API version:      %s (minimum version %s)\n"
		      "  OS/Arch:          %s/%s\n"
		      "  Kernel:           %s\n",
		      view_text(s, "Version"), view_text(s, "ApiVersion"),
		      view_text(s, "MinAPIVersion"), view_text(s, "Os"), view_text(s, "Arch"),
		      view_text(s, "KernelVersion"));
	json_array_foreach (view_at(s, "Components"), i, part)
		if (strcmp(view_text(part, "Name"), "Engine") != 0)
			(void)fprintf(c->out, " %s:\n  Version:          %s\n",
				      view_text(part, "Name"), view_text(part, "Version"));
}

int cli_version(struct cli *c, const struct flags *f)
{
	const char *format = flag_text(f, "format");
	struct err e = ERR_INIT;
	json_t *server = NULL;
	int rc = get_json(c, "/version", &server, &e);
	int status = 0;

	if (format && *format) {
		json_t *all = json_pack("{s:{s:s,s:s,s:s,s:s},s:o?}", "Client", "Version",
					build_version, "ApiVersion", "1.51", "DefaultAPIVersion",
					"1.51", "Os", "linux", "Server", server);

		status = print_formatted(c, all, format);
		json_decref(all);
	} else {
		(void)fprintf(c->out,
			      "Client: Shoal\n Version:           %s\n API version:       1.51\n",
			      build_version);
		if (server)
			print_server(c, server);
		json_decref(server);
	}
	return rc < 0 ? cli_fail(c, &e) : status;
}

/* info */

/* Prints the settings for certificates and keys. */
static void info_keys(struct cli *c, const json_t *cluster)
{
	const json_t *ca = view_at(cluster, "Spec.CAConfig"), *external;
	char expiry[DURATION_TEXT_MAX];
	size_t i;

	duration_human(view_number(ca, "NodeCertExpiry"), expiry);
	(void)fprintf(c->out,
		      "  CA Configuration:\n   Expiry Duration: %s\n   Force Rotate: %" PRId64 "\n",
		      expiry, view_number(ca, "ForceRotate"));
	json_array_foreach (view_at(ca, "ExternalCAs"), i, external) {
		auto_free char *line = xasprintf("%s: %s", view_text(external, "Protocol"),
						 view_text(external, "URL"));
		auto_free char *plain = text_plain(line, "");

		(void)fprintf(c->out, "%s     %s\n", i ? "" : "   External CAs:\n", plain);
	}
	(void)fprintf(c->out, "  Autolock Managers: %s\n  Root Rotation In Progress: %s\n",
		      json_is_true(view_at(cluster, "Spec.EncryptionConfig.AutoLockManagers"))
			      ? "true"
			      : "false",
		      json_is_true(view_at(cluster, "RootRotationInProgress")) ? "true" : "false");
}

static void info_deadline(struct cli *c, int64_t ns)
{
	char text[DURATION_TEXT_MAX];

	duration_format(ns, text);
	(void)fprintf(c->out, "  Progress Deadline: %s\n", ns ? text : "none");
}

/* `standby` is NULL unless `swarm update` has set it. */
static void info_standby(struct cli *c, const json_t *standby)
{
	char text[DURATION_TEXT_MAX];

	if (!standby)
		return;
	duration_format(view_number(standby, "Interval"), text);
	(void)fprintf(c->out, "  Standby: %s\n  Standby Failover: %s\n",
		      view_number(standby, "Interval") ? text : "off",
		      json_is_true(view_at(standby, "AutomaticFailover")) ? "auto" : "manual");
}

static void info_swarm(struct cli *c, const json_t *s)
{
	(void)fprintf(c->out, " Swarm: %s\n", view_text(s, "LocalNodeState"));
	if (!*view_text(s, "NodeID"))
		return;
	(void)fprintf(c->out, "  NodeID: %s\n", view_text(s, "NodeID"));
	if (*view_text(s, "Error"))
		(void)fprintf(c->out, "  Error: %s\n", view_text(s, "Error"));
	(void)fprintf(c->out, "  Is Manager: %s\n",
		      json_is_true(view_at(s, "ControlAvailable")) ? "true" : "false");
	if (*view_text(s, "Cluster.ID"))
		(void)fprintf(c->out,
			      "  ClusterID: %s\n  Managers: %" PRId64 "\n  Nodes: %" PRId64 "\n",
			      view_text(s, "Cluster.ID"), view_number(s, "Managers"),
			      view_number(s, "Nodes"));
	if (view_at(s, "Cluster.Spec")) {
		info_deadline(c, view_number(s, "Cluster.Spec.Orchestration.ProgressDeadline"));
		if (view_at(s, "Cluster.Spec.ServiceDefaults.PublishOn"))
			(void)fprintf(c->out, "  Default Publish On: %s\n",
				      view_text(s, "Cluster.Spec.ServiceDefaults.PublishOn"));
		info_standby(c, view_at(s, "Cluster.Spec.Standby"));
		(void)fprintf(c->out, "  Traffic Between Nodes: %s\n",
			      json_is_true(view_at(s, "Cluster.Encrypted")) ? "encrypted"
									    : "not encrypted");
		info_keys(c, view_at(s, "Cluster"));
	}
	(void)fprintf(c->out, "  Node Address: %s\n", view_text(s, "NodeAddr"));
	if (json_array_size(view_at(s, "RemoteManagers"))) {
		const json_t *manager;
		size_t i;

		(void)fprintf(c->out, "  Manager Addresses:\n");
		json_array_foreach (view_at(s, "RemoteManagers"), i, manager)
			(void)fprintf(c->out, "   %s\n", view_text(manager, "Addr"));
	}
}

static void info_print(struct cli *c, const json_t *i)
{
	char memory[TEXT_SHORT];
	const json_t *item;
	size_t n;

	(void)fprintf(c->out, "Client:\n Version:    %s\n\nServer:\n", build_version);
	(void)fprintf(c->out,
		      " Containers: %" PRId64 "\n  Running: %" PRId64 "\n  Paused: %" PRId64
		      "\n  Stopped: %" PRId64 "\n Images: %" PRId64 "\n",
		      view_number(i, "Containers"), view_number(i, "ContainersRunning"),
		      view_number(i, "ContainersPaused"), view_number(i, "ContainersStopped"),
		      view_number(i, "Images"));
	(void)fprintf(c->out,
		      " Server Version: %s\n Storage Driver: %s\n Logging Driver: %s\n"
		      " Cgroup Driver: %s\n Cgroup Version: %s\n",
		      view_text(i, "ServerVersion"), view_text(i, "Driver"),
		      view_text(i, "LoggingDriver"), view_text(i, "CgroupDriver"),
		      view_text(i, "CgroupVersion"));
	info_swarm(c, view_at(i, "Swarm"));
	size_binary((double)view_number(i, "MemTotal"), memory);
	(void)fprintf(c->out,
		      " Kernel Version: %s\n Operating System: %s\n OSType: %s\n Architecture: %s\n"
		      " CPUs: %" PRId64 "\n Total Memory: %s\n Name: %s\n ID: %s\n"
		      " Docker Root Dir: %s\n",
		      view_text(i, "KernelVersion"), view_text(i, "OperatingSystem"),
		      view_text(i, "OSType"), view_text(i, "Architecture"), view_number(i, "NCPU"),
		      memory, view_text(i, "Name"), view_text(i, "ID"),
		      view_text(i, "DockerRootDir"));
	if (json_array_size(view_at(i, "Labels")))
		(void)fprintf(c->out, " Labels:\n");
	json_array_foreach (view_at(i, "Labels"), n, item)
		(void)fprintf(c->out, "  %s\n", json_string_value(item));
	json_array_foreach (view_at(i, "Warnings"), n, item)
		cli_message_lines(c, "%s", json_string_value(item));
}

int cli_info(struct cli *c, const struct flags *f)
{
	const char *format = flag_text(f, "format");
	struct err e = ERR_INIT;
	json_t *info = NULL;
	int status = 0;

	if (get_json(c, "/info", &info, &e) < 0)
		return cli_fail(c, &e);
	if (format && *format)
		status = print_formatted(c, info, format);
	else
		info_print(c, info);
	json_decref(info);
	return status;
}
