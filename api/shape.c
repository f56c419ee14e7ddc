/*
 * Writes a view through a copy of its table that is edited for one API version. See shape.h.
 */
#include "api/shape.h"

#include <assert.h>
#include <string.h>

#include "base/mem.h"

struct edited_table {
	struct table table;
	struct edited_table *next;
	struct field fields[];
};

/* Replaces `*t` with a copy in the list `copies`, unless it is one already. Returns its rows. */
static struct field *rows_to_edit(const struct table **t, struct edited_table **copies)
{
	size_t size = (*t)->n_fields * sizeof(struct field);
	struct edited_table *copy;

	for (copy = *copies; copy; copy = copy->next)
		if (&copy->table == *t)
			return copy->fields;
	copy = xmalloc(sizeof *copy + size);
	memcpy(copy->fields, (*t)->fields, size);
	copy->table = **t;
	copy->table.fields = copy->fields;
	copy->next = *copies;
	*copies = copy;
	*t = &copy->table;
	return copy->fields;
}

/* Returns the editable row at `path`, and copies the tables that lead to it. */
static struct field *row_to_edit(const struct table **t, const char *path,
				 struct edited_table **copies)
{
	struct field *row = rows_to_edit(t, copies), *end = row + (*t)->n_fields;
	size_t n = strcspn(path, ".");

	while (row < end && !(row->json && strncmp(row->json, path, n) == 0 && !row->json[n]))
		row++;
	assert(row < end);
	return path[n] ? row_to_edit(&row->sub, path + n + 1, copies) : row;
}

/* Makes a member appear even if it is empty. As in Go, an empty list or map is then null. */
static void row_require(struct field *row)
{
	if ((row->flags & FIELD_OMIT) && row->type >= FIELD_TYPE_STRS)
		row->flags |= FIELD_NULL;
	row->flags &= (uint8_t)~FIELD_OMIT;
}

int api_shape_write(const struct table *t, const void *obj, const struct api_member *members,
		    int minor, struct buf *ret)
{
	struct edited_table *copies = NULL;
	int rc;

	for (const struct api_member *m = members; m->path; m++) {
		if (minor < m->added || (m->removed && minor >= m->removed))
			row_to_edit(&t, m->path, &copies)->json = NULL;
		else if (minor < m->optional)
			row_require(row_to_edit(&t, m->path, &copies));
		else if (m->optional)
			row_to_edit(&t, m->path, &copies)->flags |= FIELD_OMIT;
	}
	rc = json_write(t, obj, ret);
	while (copies) {
		struct edited_table *next = copies->next;

		free(copies);
		copies = next;
	}
	return rc;
}
