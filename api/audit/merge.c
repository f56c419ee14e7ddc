/*
 * Merging stored and local audit records by time. See merge.h.
 */
#include "api/audit/merge.h"

#include "base/mem.h"

#define SOURCES (AUDIT_CLASSES + AUDIT_LOCAL_CLASSES)

/* One class of the store, or one journal. */
struct source {
	const char *id; /* of its next record; NULL at the end */
	bool taken;     /* it must advance before it is compared again */
	struct journal_reader *reader;
	struct store_walk walk;
	const struct audit_record *stored;
};

struct audit_merge {
	struct store *view;
	struct journal_reader readers[AUDIT_LOCAL_CLASSES];
	struct source sources[SOURCES]; /* those of the store come first */
	struct source *current;
	struct audit_record parsed;
};

int audit_merge_open(struct audit_merge **ret, const struct store *store,
		     const struct journal journals[AUDIT_LOCAL_CLASSES], struct err *e)
{
	struct audit_merge *m = xcalloc(1, sizeof *m);

	m->view = store ? store_fork(store) : store_new();
	for (size_t i = 0; i < AUDIT_LOCAL_CLASSES; i++) {
		int rc = journal_reader_open(&m->readers[i], &journals[i], e);

		m->sources[AUDIT_CLASSES + i].reader = &m->readers[i];
		if (rc < 0) {
			audit_merge_close(m);
			return rc;
		}
	}
	audit_merge_rewind(m);
	*ret = m;
	return 0;
}

void audit_merge_close(struct audit_merge *m)
{
	if (!m)
		return;
	for (size_t i = 0; i < SOURCES; i++)
		if (m->sources[i].reader)
			journal_reader_close(m->sources[i].reader);
	table_done(&audit_record_table, &m->parsed);
	store_free(m->view);
	free(m);
}

void audit_merge_rewind(struct audit_merge *m)
{
	for (size_t i = 0; i < SOURCES; i++) {
		struct source *s = &m->sources[i];

		s->taken = true;
		if (s->reader)
			journal_seek(s->reader, (struct journal_position){0});
		else
			audit_log_walk(&s->walk, m->view, (enum audit_class)i);
	}
}

static int source_advance(struct source *s)
{
	int rc;

	s->taken = false;
	if (!s->reader) {
		s->stored = store_walk_next(&s->walk);
		s->id = s->stored ? s->stored->o.id : NULL;
		return 0;
	}
	rc = journal_next(s->reader);
	s->id = rc > 0 ? s->reader->id : NULL;
	return rc;
}

int audit_merge_next(struct audit_merge *m, const char **ret_id)
{
	struct source *first = NULL;

	for (struct source *s = m->sources; s < m->sources + SOURCES; s++) {
		int rc = s->taken ? source_advance(s) : 0;

		if (rc < 0)
			return rc;
		if (s->id && (!first || audit_id_compare(s->id, first->id) < 0))
			first = s;
	}
	if (!first)
		return 0;
	first->taken = true;
	m->current = first;
	*ret_id = first->reader && store_get(m->view, KIND_AUDIT, first->id) ? NULL : first->id;
	return 1;
}

const struct audit_record *audit_merge_record(struct audit_merge *m)
{
	if (!m->current->reader)
		return m->current->stored;
	table_done(&audit_record_table, &m->parsed);
	return journal_record(m->current->reader, &m->parsed) < 0 ? NULL : &m->parsed;
}
