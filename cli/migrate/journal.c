/*
 * The journal of a migration.
 *
 * It is a config in Shoal's swarm, with one label for each service that has begun to move. Raft
 * makes it durable, a run on any host can resume from it, and it outlives the services: removing a
 * stack from Shoal must not make a later run overwrite its volumes with Docker's stale ones.
 *
 * Each write is conditional on the config's version, so of two concurrent runs one fails.
 */
#include <string.h>

#include "base/id.h"
#include "base/text/base64.h"
#include "cli/migrate/migrate.h"

static const char *const phase_names[] = {
	[MOVE_NEW] = "new",   [MOVE_COPYING] = "copying",     [MOVE_COPIED] = "copied",
	[MOVE_DONE] = "done", [MOVE_RETURNING] = "returning",
};

static char *journal_name(const struct migration *m)
{
	return xasprintf("shoal-migrate-%s", doc_text(m->docker.swarm, "ID"));
}

static int journal_fetch(struct migration *m, struct err *e)
{
	auto_free char *name = journal_name(m);

	return daemon_get(m->shoal.manager, &m->journal, e, "/configs/%?consistent=1", name);
}

int journal_read(struct migration *m, struct err *e)
{
	int rc = journal_fetch(m, e);

	m->entries = json_object();
	(void)json_object_update(m->entries, doc_at(m->journal, "Spec.Labels"));
	return rc == -ENOENT ? 0 : rc;
}

void journal_load(const struct migration *m, struct move *v)
{
	const char *text = json_string_value(json_object_get(m->entries, v->id));
	char attempt[ID_CLUSTER_LEN + 1];

	v->record = text ? json_loads(text, 0, NULL) : NULL;
	for (size_t i = 0; i < ARRAY_LEN(phase_names); i++)
		if (doc_is(v->record, "Phase", phase_names[i]))
			v->phase = (enum move_phase)i;
	if (v->record)
		return;
	id_cluster(attempt);
	v->record = json_pack("{s:s}", "Attempt", attempt);
}

bool journal_is_current(struct migration *m)
{
	struct err ignored = ERR_INIT;

	return journal_fetch(m, &ignored) == 0 &&
	       doc_is(m->journal, "Spec.Labels.write", doc_text(m->entries, "write"));
}

static void journal_entries_fill(struct migration *m)
{
	char write[ID_CLUSTER_LEN + 1];

	LIST_EACH (v, &m->moves) {
		auto_free char *text = NULL;

		doc_put(v->record, "Phase", json_string(phase_names[v->phase]));
		if (v->phase != MOVE_COPYING)
			json_object_del(v->record, "Copies");
		text = json_dumps(v->record, JSON_COMPACT);
		if (v->phase == MOVE_NEW)
			json_object_del(m->entries, v->id);
		else
			json_object_set_new(m->entries, v->id, json_string(text));
	}
	id_cluster(write);
	json_object_set_new(m->entries, "write", json_string(write));
}

int journal_write(struct migration *m, struct err *e)
{
	static const char about[] = "The labels record the progress of shoal migrate.\n";
	auto_free char *name = journal_name(m), *data = base64_encode(about, strlen(about));
	json_auto_t *spec =
		json_pack("{s:s,s:s,s:O}", "Name", name, "Data", data, "Labels", m->entries);
	int rc;

	journal_entries_fill(m);
	advice_update(m);
	if (m->journal)
		rc = daemon_update(m->shoal.manager, "configs", m->journal, spec, e);
	else
		rc = daemon_post(m->shoal.manager, spec, NULL, e, "/configs/create");
	if (rc == 0)
		rc = journal_fetch(m, e);
	if (rc == -EINPROGRESS || rc == -EEXIST ||
	    (rc == 0 && !doc_is(m->journal, "Spec.Labels.write", doc_text(m->entries, "write"))))
		return err_set(e, -EBUSY, "another shoal migrate is running for this swarm");
	return rc < 0 ? err_wrap(e, "cannot record the progress in the config %s", name) : 0;
}
