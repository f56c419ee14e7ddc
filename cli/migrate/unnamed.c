/*
 * Carrying the anonymous volumes of Docker's tasks over to the slots on Shoal.
 *
 * A move's record lists them under Unnamed. Each is added to its host's volumes under the name that
 * Shoal will look for (model/service/service_data.h), with Docker's name as its Source. The checks
 * and the copy then treat it like any other volume of the move.
 */
#include <string.h>

#include "base/clock.h"
#include "cli/migrate/helper.h"
#include "cli/migrate/migrate.h"
#include "cli/text.h"
#include "model/service/service_data.h"
#include "model/value/labels.h"

#define LAST_CHANGE "set -- $(du --summarize --time=ctime --time-style=+%s%N /volume); echo $2"
/* Docker may record a container's start after its process has begun to write. */
#define START_MARGIN_NS (100 * NS_PER_MS)

/* Returns whether the service names the volume at `target`. A trailing slash does not count. */
static bool target_is_named(const struct move *v, const char *target)
{
	DOC_EACH (mount, doc_at(v->spec, SPEC_MOUNTS)) {
		const struct mount m = {.target = (char *)(uintptr_t)doc_text(mount, "Target")};

		if (*doc_text(mount, "Source") && mount_has_target(&m, target))
			return true;
	}
	return false;
}

/* Adds the anonymous volumes of Docker's task to the record, for the slot `slot` on Shoal. */
static int task_unnamed_add(struct move *v, const struct host *h, const json_t *task, size_t slot,
			    struct err *e)
{
	json_auto_t *container = NULL;
	int rc = daemon_get(h->daemon, &container, e, "/containers/%/json",
			    doc_text(task, "Status.ContainerStatus.ContainerID"));

	if (rc < 0)
		return rc == -ENOENT ? 0 : rc;
	DOC_EACH (mount, doc_at(container, "Mounts")) {
		const char *path = doc_text(mount, "Destination");
		auto_free char *name = unnamed_volume_name(v->name, slot, path);

		if (!doc_is(mount, "Type", "volume") || !doc_is(mount, "Driver", "local") ||
		    !json_is_true(doc_at(mount, "RW")) || target_is_named(v, path) ||
		    unnamed_path_is_temporary(path))
			continue;
		json_array_append_new(doc_at(v->record, "Unnamed"),
				      json_pack("{s:s,s:s,s:s,s:s,s:s}", "Name", name, "NodeID",
						h->id, "Source", doc_text(mount, "Name"), "Created",
						doc_text(container, "Created"), "Started",
						doc_text(container, "State.StartedAt")));
	}
	return 0;
}

int unnamed_survey(struct migration *m, struct move *v, const json_t *tasks, struct err *e)
{
	doc_put(v->record, "Unnamed", json_array());
	if (move_is_finished(v) ||
	    strcmp(str_or_empty(doc_label(v->spec, STICKY_LABEL)), "false") == 0)
		return 0;
	DOC_EACH (task, tasks) {
		const struct host *h = side_host(&m->docker, doc_text(task, "NodeID"));

		if (h && h->daemon && task_unnamed_add(v, h, task, task_i + 1, e) < 0)
			return err_wrap(e, "cannot inspect a task of service %s", v->name);
	}
	unnamed_list(m, v);
	return 0;
}

void unnamed_list(struct migration *m, struct move *v)
{
	DOC_EACH (unnamed, doc_at(v->record, "Unnamed")) {
		const struct host *h = side_host(&m->docker, doc_text(unnamed, "NodeID"));
		const json_t *source = host_volume(h, doc_text(unnamed, "Source"));
		const char *name = doc_text(unnamed, "Name");
		json_t *volume = host_volume(h, name);

		if (!volume_holds_data(source))
			continue;
		if (!volume) {
			volume = json_deep_copy(source);
			json_array_append_new(doc_at(h->volumes, "Volumes"), volume);
		}
		doc_put(volume, "Labels", json_object());
		doc_label_put(volume, NAMESPACE_LABEL, doc_label(v->spec, NAMESPACE_LABEL));
		json_object_update(volume, unnamed);
		if (!strs_has(&v->volumes, name))
			strs_add(&v->volumes, name);
	}
}

const char *volume_source(const struct host *h, const char *name)
{
	const char *source = doc_text(host_volume(h, name), "Source");

	return *source ? source : name;
}

/* Docker fills a volume between the creation and the start of its container. */
int unnamed_is_unchanged(const struct host *h, const char *name, struct err *e)
{
	const struct helper_script script = {h->daemon, HELPER, volume_source(h, name), LAST_CHANGE,
					     false};
	const json_t *volume = host_volume(h, name);
	auto_buf output = BUF_INIT(TEXT_SHORT);
	int64_t created_ns, started_ns, changed_ns;

	if (time_parse(doc_text(volume, "Created"), &created_ns) < 0 ||
	    time_parse(doc_text(volume, "Started"), &started_ns) < 0)
		return 0;
	if (helper_run(&script, &output, e) < 0)
		return e->code;
	changed_ns = strtoll(buf_text(&output), NULL, 10);
	return changed_ns > created_ns - NS_PER_SEC && changed_ns + START_MARGIN_NS < started_ns;
}
