/*
 * `prune` for containers, volumes, images and networks.
 *
 * Each command asks for confirmation, has the daemon remove unused objects, and lists what was
 * removed.
 */
#include <string.h>

#include "base/mem.h"
#include "cli/call.h"
#include "cli/text.h"

/* Prompts, and returns true if the reply is "y" or "Y". End of input means no. */
static bool prune_confirmed(struct cli *c, const char *question)
{
	char answer[16] = "";

	(void)fprintf(c->out, "%s\nAre you sure you want to continue? [y/N] ", question);
	(void)fflush(c->out);
	return fgets(answer, sizeof answer, stdin) && strchr("yY", *answer) &&
	       strchr("\r\n", answer[1]);
}

static void report_space(struct cli *c, const json_t *v)
{
	char size[TEXT_SHORT];

	size_human((double)json_integer_value(json_object_get(v, "SpaceReclaimed")), 4, size);
	(void)fprintf(c->out, "Total reclaimed space: %s\n", size);
}

static void report_names(struct cli *c, const char *kind, const json_t *gone)
{
	const json_t *name;
	size_t i;

	if (json_array_size(gone))
		(void)fprintf(c->out, "Deleted %s:\n", kind);
	json_array_foreach (gone, i, name)
		(void)fprintf(c->out, "%s\n", str_or_empty(json_string_value(name)));
	if (json_array_size(gone))
		(void)fputc('\n', c->out);
}

static void report_volumes(struct cli *c, const json_t *v)
{
	report_names(c, "Volumes", json_object_get(v, "VolumesDeleted"));
	report_space(c, v);
}

static void report_containers(struct cli *c, const json_t *v)
{
	report_names(c, "Containers", json_object_get(v, "ContainersDeleted"));
	report_space(c, v);
}

static void report_networks(struct cli *c, const json_t *v)
{
	report_names(c, "Networks", json_object_get(v, "NetworksDeleted"));
}

static void report_images(struct cli *c, const json_t *v)
{
	const json_t *gone = json_object_get(v, "ImagesDeleted"), *item;
	size_t i;

	if (json_array_size(gone))
		(void)fprintf(c->out, "Deleted Images:\n");
	json_array_foreach (gone, i, item) {
		const char *name = json_string_value(json_object_get(item, "Untagged"));
		const char *id = json_string_value(json_object_get(item, "Deleted"));

		(void)fprintf(c->out, "%s: %s\n", name ? "untagged" : "deleted",
			      str_or_empty(name ? name : id));
	}
	if (json_array_size(gone))
		(void)fputc('\n', c->out);
	report_space(c, v);
}

/* The object type, confirmation prompt and report function of a prune command. */
struct prune {
	const char *what, *question;
	void (*report)(struct cli *c, const json_t *v);
};

static int prune(struct cli *c, const struct flags *f, const char *path, const struct prune *p)
{
	struct http_answer answer;
	struct err e = ERR_INIT;
	json_t *v;

	if (!flag_true(f, "force") && !prune_confirmed(c, p->question)) {
		(void)err_set(&e, -ECANCELED, "%s prune has been cancelled", p->what);
		return cli_fail(c, &e);
	}
	if (call_send(c, "POST", path, NULL, &answer, &e) < 0)
		return cli_fail(c, &e);
	v = json_loadb(buf_text(&answer.body), answer.body.len, 0, NULL);
	p->report(c, v);
	json_decref(v);
	http_answer_done(&answer);
	return 0;
}

int cli_volume_prune(struct cli *c, const struct flags *f)
{
	bool all = flag_true(f, "all");
	const struct prune volumes = {
		"volume",
		all ? "WARNING! This will remove all local volumes not used by at least one "
		      "container."
		    : "WARNING! This will remove anonymous local volumes not used by at least one "
		      "container.",
		report_volumes};
	auto_buf path = CALL_PATH;
	struct err e = ERR_INIT;

	path_add(&path, "/volumes/prune");
	if (path_filters(&path, flag_list(f, "filter"), all ? "all" : NULL, "true", &e) < 0)
		return cli_fail(c, &e);
	return prune(c, f, buf_text(&path), &volumes);
}

int cli_image_prune(struct cli *c, const struct flags *f)
{
	bool all = flag_true(f, "all");
	const struct prune images = {
		"image",
		all ? "WARNING! This will remove all images without at least one container "
		      "associated to them."
		    : "WARNING! This will remove all dangling images.",
		report_images};
	auto_buf path = CALL_PATH;
	struct err e = ERR_INIT;

	path_add(&path, "/images/prune");
	if (path_filters(&path, flag_list(f, "filter"), "dangling", all ? "false" : "true", &e) < 0)
		return cli_fail(c, &e);
	return prune(c, f, buf_text(&path), &images);
}

int cli_network_prune(struct cli *c, const struct flags *f)
{
	const struct prune networks = {
		"network",
		"WARNING! This will remove all custom networks not used by at least one container.",
		report_networks};
	auto_buf path = CALL_PATH;
	struct err e = ERR_INIT;

	path_add(&path, "/networks/prune");
	if (path_filters(&path, flag_list(f, "filter"), NULL, NULL, &e) < 0)
		return cli_fail(c, &e);
	return prune(c, f, buf_text(&path), &networks);
}

int cli_container_prune(struct cli *c, const struct flags *f)
{
	const struct prune containers = {"container",
					 "WARNING! This will remove all stopped containers.",
					 report_containers};
	auto_buf path = CALL_PATH;
	struct err e = ERR_INIT;

	path_add(&path, "/containers/prune");
	if (path_filters(&path, flag_list(f, "filter"), NULL, NULL, &e) < 0)
		return cli_fail(c, &e);
	return prune(c, f, buf_text(&path), &containers);
}
