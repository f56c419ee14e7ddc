/*
 * Finding and shifting the TIME fields of an object, at any depth. See table.h.
 */
#include "base/mem.h"
#include "base/table/table_impl.h"

static int64_t item_times(const struct field *f, struct table_list *list, int64_t after_ns,
			  int64_t by_ns)
{
	size_t size = f->type == FIELD_TYPE_MAP ? map_entry_size(f->sub) : f->sub->size;
	size_t skip = f->type == FIELD_TYPE_MAP ? sizeof(char *) : 0;
	int64_t last = 0;

	for (size_t i = 0; i < list->n; i++) {
		int64_t found =
			table_times_rewind(f->sub, list->v + i * size + skip, after_ns, by_ns);

		last = MAX_OF(last, found);
	}
	return last;
}

int64_t table_times_rewind(const struct table *t, void *obj, int64_t after_ns, int64_t by_ns)
{
	int64_t last = 0, found;

	for (size_t i = 0; i < t->n_fields; i++) {
		const struct field *f = &t->fields[i];
		int64_t *at = field_at(f, obj);

		found = 0;
		if (f->type == FIELD_TYPE_TIME) {
			found = *at == INT64_MAX ? 0 : *at; /* INT64_MAX means "never" */
			if (found > after_ns)
				*at -= by_ns;
		} else if (f->type == FIELD_TYPE_OBJ) {
			found = table_times_rewind(f->sub, at, after_ns, by_ns);
		} else if (f->type == FIELD_TYPE_PTR && *(void **)at) {
			found = table_times_rewind(f->sub, *(void **)at, after_ns, by_ns);
		} else if (f->type == FIELD_TYPE_LIST || f->type == FIELD_TYPE_MAP) {
			found = item_times(f, (struct table_list *)at, after_ns, by_ns);
		}
		last = MAX_OF(last, found);
	}
	return last;
}

int64_t table_last_time(const struct table *t, const void *obj)
{
	/* No time is later than INT64_MAX, so the object is not modified. */
	return table_times_rewind(t, (void *)(uintptr_t)obj, INT64_MAX, 0);
}
