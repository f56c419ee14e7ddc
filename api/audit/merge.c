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

struct audit_merge *audit_merge_open(const struct store *store,
				     const struct journal journals[AUDIT_LOCAL_CLASSES],
				     struct err *ret_skipped)
{
	struct audit_merge *m = xcalloc(1, sizeof *m);

	m->view = store ? store_fork(store) : store_new();
	for (size_t i = 0; i < AUDIT_LOCAL_CLASSES; i++) {
		struct journal_reader *reader = &m->readers[i];

		journal_reader_open(reader, &journals[i]);
		m->sources[AUDIT_CLASSES + i].reader = reader;
		while (journal_next(reader)) /* a warning must precede the list */
			continue;
		if (reader->failure.code)
			*ret_skipped = reader->failure;
	}
	audit_merge_rewind(m);
	return m;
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

static void source_advance(struct source *s)
{
	s->taken = false;
	if (s->reader) {
		s->id = journal_next(s->reader) ? s->reader->id : NULL;
		return;
	}
	s->stored = store_walk_next(&s->walk);
	s->id = s->stored ? s->stored->o.id : NULL;
}

bool audit_merge_next(struct audit_merge *m, const char **ret_id)
{
	struct source *first = NULL;

	for (struct source *s = m->sources; s < m->sources + SOURCES; s++) {
		if (s->taken)
			source_advance(s);
		if (s->id && (!first || audit_id_compare(s->id, first->id) < 0))
			first = s;
	}
	if (!first)
		return false;
	first->taken = true;
	m->current = first;
	*ret_id = first->reader && store_get(m->view, KIND_AUDIT, first->id) ? NULL : first->id;
	return true;
}

const struct audit_record *audit_merge_record(struct audit_merge *m)
{
	if (!m->current->reader)
		return m->current->stored;
	table_done(&audit_record_table, &m->parsed);
	return journal_record(m->current->reader, &m->parsed) < 0 ? NULL : &m->parsed;
}
