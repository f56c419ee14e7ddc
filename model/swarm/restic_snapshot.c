/*
 * Parses restic's list of snapshots, which is untrusted. See restic_snapshot.h.
 */
#include "model/swarm/restic_snapshot.h"

#include "base/str.h"

#define NAME_CHARACTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_.-"
#define SLOT_DIGITS 18

/* One snapshot as restic prints it. */
struct listed {
	char *id, *host;
	int64_t time;
	struct strs tags, paths;
};

static const struct field listed_fields[] = {
	FIELD_STR(struct listed, 0, id, "id", 0),
	FIELD_STR(struct listed, 0, host, "hostname", 0),
	FIELD_TIME(struct listed, 0, time, "time", 0),
	FIELD_STRS(struct listed, 0, tags, "tags", 0),
	FIELD_STRS(struct listed, 0, paths, "paths", 0),
};
static TABLE_DEFINE(listed, listed_fields);

static bool consists_of(const char *text, const char *characters)
{
	return str_is_set(text) && !text[strspn(text, characters)];
}

bool restic_id_is_valid(const char *id)
{
	return consists_of(id, "0123456789abcdef") && strlen(id) == RESTIC_ID_LEN;
}

/* Returns the value of a tag, NULL if it is absent, or "" if it occurs twice. */
static const char *tag_value(const struct listed *l, const char *prefix)
{
	const char *value = NULL;

	STRS_EACH (tag, &l->tags)
		if (str_has_prefix(tag, prefix))
			value = value ? "" : tag + strlen(prefix);
	return value;
}

static void snapshot_add(struct restic_snapshots *list, struct listed *l)
{
	const char *service = tag_value(l, RESTIC_TAG_SERVICE),
		   *slot = tag_value(l, RESTIC_TAG_SLOT);
	const char *stack = tag_value(l, RESTIC_TAG_STACK);
	const char *history = tag_value(l, RESTIC_TAG_HISTORY);
	bool is_state = strs_has(&l->tags, RESTIC_TAG_STATE);
	struct restic_snapshot *s;

	if (!restic_id_is_valid(l->id) || !consists_of(l->host, NAME_CHARACTERS) ||
	    !strs_has(&l->tags, RESTIC_TAG_SHOAL))
		return;
	if (!is_state &&
	    (!consists_of(service, NAME_CHARACTERS) || !consists_of(history, NAME_CHARACTERS) ||
	     !consists_of(slot, "0123456789") || strlen(slot) > SLOT_DIGITS || (stack && !*stack)))
		return;
	s = LIST_ADD(list);
	*s = (struct restic_snapshot){.id = TAKE_PTR(l->id),
				      .time = l->time,
				      .swarm = TAKE_PTR(l->host),
				      .is_state = is_state};
	if (is_state)
		return;
	s->service = xstrdup(service);
	s->stack = xstrdup(stack);
	s->history = xstrdup(history);
	s->slot = strtoull(slot, NULL, 10);
	STRS_EACH (path, &l->paths)
		if (str_has_prefix(path, RESTIC_VOLUMES "/") &&
		    consists_of(path + sizeof RESTIC_VOLUMES, NAME_CHARACTERS))
			strs_add(&s->volumes, path + sizeof RESTIC_VOLUMES);
}

static int snapshot_order(const void *left, const void *right)
{
	const struct restic_snapshot *a = left, *b = right;

	return a->time == b->time ? strcmp(a->id, b->id) : a->time < b->time ? -1 : 1;
}

int restic_snapshots_parse(const char *json, size_t len, struct restic_snapshots *ret,
			   struct err *e)
{
	json_auto_t *array = json_loadb(json, len, JSON_DECODE_ANY, NULL);

	if (!json_is_array(array) && !json_is_null(array))
		return err_set(e, -EBADMSG, "restic has printed an invalid list of snapshots");
	*ret = (struct restic_snapshots){0};
	for (size_t i = 0; i < json_array_size(array); i++) {
		struct listed l = {0};

		if (json_read_value(&listed_table, json_array_get(array, i), &l, NULL) == 0)
			snapshot_add(ret, &l);
		table_done(&listed_table, &l);
	}
	if (ret->n)
		qsort(ret->v, ret->n, sizeof *ret->v, snapshot_order);
	return 0;
}

void restic_snapshots_done(struct restic_snapshots *list)
{
	LIST_EACH (s, list) {
		free(s->id);
		free(s->swarm);
		free(s->service);
		free(s->stack);
		free(s->history);
		strs_done(&s->volumes);
	}
	free(list->v);
	*list = (struct restic_snapshots){0};
}
