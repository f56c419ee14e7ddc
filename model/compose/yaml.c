/*
 * Reading and writing YAML. See yaml.h.
 */
#include "model/compose/yaml.h"

#include <ctype.h>
#include <string.h>
#include <strings.h>

#include <yaml.h>

#include "base/limits/compose.h"
#include "base/mem.h"

struct anchor {
	char *name;
	struct compose_node *node; /* a copy, because merging may free the original */
};

struct reader {
	yaml_parser_t parser;
	const char *file, *text;
	size_t *budget;
	struct anchor *anchors;
	size_t n_anchors;
	struct err *e;
};

static int node_read(struct reader *r, const yaml_event_t *ev, size_t depth,
		     struct compose_node **ret);

static struct compose_node yaml_place(const struct reader *r, const yaml_mark_t *mark)
{
	return (struct compose_node){
		.file = r->file, .line = mark->line + 1, .column = mark->column + 1};
}

/* Returns true if the line is indented with a tab. libyaml's own message does not mention tabs. */
static bool has_tab(const struct reader *r, const yaml_mark_t *mark)
{
	const char *line = r->text;

	for (size_t i = 0; line && i < mark->line; i++)
		line = strchr(line, '\n') ? strchr(line, '\n') + 1 : NULL;
	return line && line[strspn(line, " ")] == '\t';
}

static int yaml_next(struct reader *r, yaml_event_t *ev)
{
	struct compose_node at;

	if (yaml_parser_parse(&r->parser, ev))
		return 0;
	at = yaml_place(r, &r->parser.problem_mark);
	if (has_tab(r, &r->parser.problem_mark))
		return compose_err(r->e, &at,
				   "this line is indented with a tab, but YAML only allows spaces");
	return compose_err(r->e, &at, "this is not valid YAML: %s%s%s",
			   r->parser.problem ? r->parser.problem : "unreadable",
			   r->parser.context ? " " : "", str_or_empty(r->parser.context));
}

static int anchor_keep(struct reader *r, const yaml_char_t *name, const struct compose_node *n)
{
	struct compose_node *copy;

	if (!name)
		return 0;
	copy = compose_copy(n, r->budget);
	if (!copy)
		return compose_budget_err(r->e, n);
	r->anchors = xreallocarray(r->anchors, r->n_anchors + 1, sizeof *r->anchors);
	r->anchors[r->n_anchors++] = (struct anchor){xstrdup((const char *)name), copy};
	return 0;
}

static int alias_read(struct reader *r, const char *name, const struct compose_node *at,
		      struct compose_node **ret)
{
	for (size_t i = r->n_anchors; i > 0; i--) {
		if (strcmp(r->anchors[i - 1].name, name) != 0)
			continue;
		*ret = compose_copy(r->anchors[i - 1].node, r->budget);
		return *ret ? 0 : compose_budget_err(r->e, at);
	}
	return compose_err(r->e, at, "the alias *%s refers to an undefined anchor", name);
}

static bool is_null(const char *text)
{
	return !text || !*text || strcmp(text, "~") == 0 || strcmp(text, "null") == 0 ||
	       strcmp(text, "Null") == 0 || strcmp(text, "NULL") == 0;
}

static int scalar_read(struct reader *r, const yaml_event_t *ev, struct compose_node *n)
{
	const char *text = (const char *)ev->data.scalar.value;
	const char *tag = (const char *)ev->data.scalar.tag;

	if (strlen(text) != ev->data.scalar.length)
		return compose_err(r->e, n, "a string contains a NUL byte");
	n->end_line = ev->end_mark.line + 1;
	n->end_column = ev->end_mark.column + 1;
	n->quoted = ev->data.scalar.style != YAML_PLAIN_SCALAR_STYLE ||
		    (tag && strcmp(tag, YAML_STR_TAG) == 0);
	n->type = !n->quoted && is_null(text) ? COMPOSE_NULL : COMPOSE_TEXT;
	n->text = n->type == COMPOSE_TEXT ? xstrdup(text) : NULL;
	return 0;
}

static int child_check(struct reader *r, const struct compose_node *n)
{
	if (n->n >= LIMIT_COMPOSE_LIST)
		return compose_err(r->e, n, "a list or map has more than %u entries",
				   LIMIT_COMPOSE_LIST);
	return 0;
}

static int yaml_list_read(struct reader *r, struct compose_node *n, size_t depth)
{
	for (;;) {
		struct compose_node *child = NULL;
		yaml_event_t ev;
		int rc = yaml_next(r, &ev);

		if (rc < 0)
			return rc;
		if (ev.type == YAML_SEQUENCE_END_EVENT) {
			yaml_event_delete(&ev);
			return 0;
		}
		rc = child_check(r, n);
		if (rc == 0)
			rc = node_read(r, &ev, depth + 1, &child);
		yaml_event_delete(&ev);
		if (rc < 0)
			return rc;
		compose_add(n, child);
	}
}

/* Copies the keys of `from` that `map` does not have yet. */
static int merge_one(struct reader *r, struct compose_node *map, const struct compose_node *from)
{
	if (from->type != COMPOSE_MAP)
		return compose_err(r->e, from, "the value of << must be a map or a list of maps");
	for (size_t i = 0; i < from->n; i++) {
		struct compose_node *copy;

		if (compose_get(map, from->v[i]->key))
			continue;
		if (child_check(r, map) < 0)
			return r->e ? r->e->code : -EINVAL;
		copy = compose_copy(from->v[i], r->budget);
		if (!copy)
			return compose_budget_err(r->e, map);
		compose_add(map, copy);
	}
	return 0;
}

static int merge_keys(struct reader *r, struct compose_node *map, const struct compose_node *from)
{
	int rc = 0;

	if (from->type != COMPOSE_LIST)
		return merge_one(r, map, from);
	for (size_t i = 0; rc == 0 && i < from->n; i++)
		rc = merge_one(r, map, from->v[i]);
	return rc;
}

/* Reads the pair whose key is the event `ev`. The value of "<<" is stored in `*merged`. */
static int pair_read(struct reader *r, struct compose_node *map, const yaml_event_t *ev,
		     size_t depth, struct compose_node **merged)
{
	struct compose_node at = yaml_place(r, &ev->start_mark);
	auto_free char *key = NULL;
	struct compose_node *child = NULL;
	yaml_event_t value;
	int rc;

	if (ev->type != YAML_SCALAR_EVENT)
		return compose_err(r->e, &at, "a key must be a string");
	key = xstrdup((const char *)ev->data.scalar.value);
	if (strlen(key) != ev->data.scalar.length)
		return compose_err(r->e, &at, "a key contains a NUL byte");
	if (compose_get(map, key) || (*merged && strcmp(key, "<<") == 0))
		return compose_err(r->e, &at, "duplicate key %s", key);
	rc = child_check(r, map);
	if (rc < 0)
		return rc;
	rc = yaml_next(r, &value);
	if (rc < 0)
		return rc;
	rc = node_read(r, &value, depth + 1, &child);
	yaml_event_delete(&value);
	if (rc < 0)
		return rc;
	if (strcmp(key, "<<") == 0 && ev->data.scalar.style == YAML_PLAIN_SCALAR_STYLE) {
		*merged = child;
		return 0;
	}
	if (child && child->type != COMPOSE_TEXT) { /* messages should point at the key */
		child->line = at.line;
		child->column = at.column;
	}
	compose_put(map, key, child);
	return 0;
}

static int yaml_map_read(struct reader *r, struct compose_node *n, size_t depth)
{
	auto_node *merged = NULL;

	for (;;) {
		yaml_event_t ev;
		int rc = yaml_next(r, &ev);

		if (rc < 0)
			return rc;
		if (ev.type == YAML_MAPPING_END_EVENT) {
			yaml_event_delete(&ev);
			return merged ? merge_keys(r, n, merged) : 0;
		}
		rc = pair_read(r, n, &ev, depth, &merged);
		yaml_event_delete(&ev);
		if (rc < 0)
			return rc;
	}
}

static enum compose_tag tag_of(const yaml_char_t *tag)
{
	if (tag && strcmp((const char *)tag, "!reset") == 0)
		return COMPOSE_RESET;
	return tag && strcmp((const char *)tag, "!override") == 0 ? COMPOSE_OVERRIDE
								  : COMPOSE_MERGE;
}

static int yaml_value_read(struct reader *r, const yaml_event_t *ev, size_t depth,
			   struct compose_node *n)
{
	const yaml_char_t *anchor;
	const yaml_char_t *tag;
	int rc;

	if (ev->type == YAML_SCALAR_EVENT) {
		anchor = ev->data.scalar.anchor;
		tag = ev->data.scalar.tag;
		rc = scalar_read(r, ev, n);
	} else if (ev->type == YAML_SEQUENCE_START_EVENT) {
		anchor = ev->data.sequence_start.anchor;
		tag = ev->data.sequence_start.tag;
		n->type = COMPOSE_LIST;
		rc = yaml_list_read(r, n, depth);
	} else {
		anchor = ev->data.mapping_start.anchor;
		tag = ev->data.mapping_start.tag;
		n->type = COMPOSE_MAP;
		rc = yaml_map_read(r, n, depth);
	}
	n->tag = tag_of(tag);
	return rc < 0 ? rc : anchor_keep(r, anchor, n);
}

static int node_read(struct reader *r, const yaml_event_t *ev, size_t depth,
		     struct compose_node **ret)
{
	struct compose_node at = yaml_place(r, &ev->start_mark);
	struct compose_node *n;
	int rc;

	if (depth > LIMIT_COMPOSE_DEPTH)
		return compose_err(r->e, &at, "values are nested more than %u levels deep",
				   LIMIT_COMPOSE_DEPTH);
	if (ev->type == YAML_ALIAS_EVENT)
		return alias_read(r, (const char *)ev->data.alias.anchor, &at, ret);
	if (!compose_charge(r->budget, 1,
			    ev->type == YAML_SCALAR_EVENT ? ev->data.scalar.length : 0))
		return compose_budget_err(r->e, &at);
	n = compose_new(COMPOSE_NULL, &at);
	rc = yaml_value_read(r, ev, depth, n);
	if (rc < 0)
		compose_free(n);
	else
		*ret = n;
	return rc;
}

/* Reads the root value of the stream's only document. */
static int document_read(struct reader *r, struct compose_node **ret)
{
	struct compose_node top = {.file = r->file, .line = 1, .column = 1};
	int rc = 0;

	for (bool end = false; rc == 0 && !end;) {
		yaml_event_t ev;

		rc = yaml_next(r, &ev);
		if (rc < 0)
			break;
		end = ev.type == YAML_STREAM_END_EVENT;
		if (ev.type == YAML_DOCUMENT_START_EVENT && *ret)
			rc = compose_err(r->e, *ret, "the file has more than one document");
		else if (ev.type == YAML_SCALAR_EVENT || ev.type == YAML_ALIAS_EVENT ||
			 ev.type == YAML_SEQUENCE_START_EVENT ||
			 ev.type == YAML_MAPPING_START_EVENT)
			rc = node_read(r, &ev, 0, ret);
		yaml_event_delete(&ev);
	}
	return rc == 0 && !*ret ? compose_err(r->e, &top, "the file is empty") : rc;
}

int compose_yaml_read(const char *file, const char *text, size_t n, size_t *budget,
		      struct compose_node **ret, struct err *e)
{
	struct reader r = {.file = file, .text = text, .budget = budget, .e = e};
	struct compose_node *root = NULL;
	int rc;

	if (!yaml_parser_initialize(&r.parser))
		abort(); /* out of memory */
	yaml_parser_set_input_string(&r.parser, (const unsigned char *)text, n);
	rc = document_read(&r, &root);
	yaml_parser_delete(&r.parser);
	for (size_t i = 0; i < r.n_anchors; i++) {
		free(r.anchors[i].name);
		compose_free(r.anchors[i].node);
	}
	free(r.anchors);
	if (rc < 0)
		compose_free(root);
	else
		*ret = root;
	return rc;
}

size_t compose_yaml_no_break_space(const char *text)
{
	for (size_t line = 1; *text; line++) {
		const char *start = text + strspn(text, " -");
		const char *key_end = start + strcspn(start, ":#=\"' \n\xc2");

		if (strncmp(key_end + (*key_end == ':'), "\xc2\xa0", 2) == 0)
			return line;
		text = strchrnul(text, '\n');
		text += *text != '\0';
	}
	return 0;
}

/* Returns the length of the line break at `p`, or 0 (YAML 1.1, section 4.1.4). */
static size_t break_length(const char *p)
{
	static const char *const breaks[] = {"\r\n",     "\n",           "\r",
					     "\xc2\x85", "\xe2\x80\xa8", "\xe2\x80\xa9"};

	for (size_t i = 0; i < ARRAY_LEN(breaks); i++)
		if (*p == *breaks[i] && strncmp(p, breaks[i], strlen(breaks[i])) == 0)
			return strlen(breaks[i]);
	return 0;
}

struct cursor {
	const char *p;
	size_t line, column;
};

static void cursor_advance(struct cursor *c, size_t line, size_t column)
{
	while (*c->p && (c->line < line || (c->line == line && c->column < column))) {
		size_t n = break_length(c->p);

		c->line += n > 0;
		c->column = n ? 1 : c->column + 1;
		for (c->p += n ? n : 1; ((unsigned char)*c->p & 0xc0) == 0x80;)
			c->p++;
	}
}

static int span_order(const void *a, const void *b)
{
	const struct compose_span *x = a, *y = b;

	if (x->line != y->line)
		return x->line < y->line ? -1 : 1;
	return (x->column > y->column) - (x->column < y->column);
}

void compose_yaml_replace(const char *text, struct compose_span *spans, size_t n, const char *word,
			  struct buf *ret)
{
	struct cursor c = {text, 1, 1};

	if (n)
		qsort(spans, n, sizeof *spans, span_order);
	for (size_t i = 0; i < n; i++) {
		if (i && span_order(&spans[i - 1], &spans[i]) == 0)
			continue;
		cursor_advance(&c, spans[i].line, spans[i].column);
		(void)buf_add(ret, text, (size_t)(c.p - text));
		text = c.p;
		cursor_advance(&c, spans[i].end_line, spans[i].end_column);
		while (text < c.p && (*text == '&' || *text == '!')) {
			size_t length =
				MIN_OF(strcspn(text, " \t\r\n\xc2\xe2"), (size_t)(c.p - text));

			(void)buf_addf(ret, "%.*s ", (int)length, text);
			text += length + strspn(text + length, " \t\r\n");
		}
		(void)buf_adds(ret, word);
		for (size_t line = spans[i].line; line < c.line; line++)
			(void)buf_addc(ret, '\n');
		text = c.p;
	}
	(void)buf_adds(ret, text);
}

/* Writing */

bool compose_yaml_is_plain(const char *text)
{
	static const char *const words[] = {"true", "false", "yes", "no", "on",
					    "off",  "null",  "y",   "n"};

	for (size_t i = 0; i < ARRAY_LEN(words); i++)
		if (strcasecmp(text, words[i]) == 0)
			return false;
	for (const char *p = text; *p; p++)
		if (!isalnum((unsigned char)*p) && !strchr("_./@=-", *p) && (*p != ':' || !p[1]))
			return false;
	return isalpha((unsigned char)*text) || *text == '/';
}

/* Returns whether the text is lines of ASCII. A block would not preserve Unicode's line breaks. */
static bool is_block(const char *text, size_t n)
{
	for (size_t i = 0; i < n; i++)
		if (!isascii(text[i]))
			return false;
	return n > 1 && text[n - 1] == '\n' && text[n - 2] != '\n';
}

/* libyaml falls back to quotes if the chosen style cannot hold the text. */
static int emit_text(yaml_emitter_t *out, const char *text, bool plain)
{
	size_t n = strlen(text);
	yaml_event_t ev;

	return yaml_scalar_event_initialize(&ev, NULL, NULL, (const yaml_char_t *)text, (int)n,
					    plain, 1,
					    is_block(text, n) ? YAML_LITERAL_SCALAR_STYLE
					    : plain           ? YAML_PLAIN_SCALAR_STYLE
							      : YAML_DOUBLE_QUOTED_SCALAR_STYLE) &&
	       yaml_emitter_emit(out, &ev);
}

static int yaml_emit(yaml_emitter_t *out, const struct compose_node *n)
{
	yaml_event_t ev;
	bool map = n->type == COMPOSE_MAP;
	int ok;

	if (n->type == COMPOSE_NULL || n->type == COMPOSE_TEXT)
		return emit_text(out, n->text ? n->text : "null",
				 n->type == COMPOSE_NULL || (!n->quoted && !is_null(n->text)));
	ok = map ? yaml_mapping_start_event_initialize(&ev, NULL, NULL, 1,
						       n->n ? YAML_BLOCK_MAPPING_STYLE
							    : YAML_FLOW_MAPPING_STYLE)
		 : yaml_sequence_start_event_initialize(&ev, NULL, NULL, 1,
							n->n ? YAML_BLOCK_SEQUENCE_STYLE
							     : YAML_FLOW_SEQUENCE_STYLE);
	ok = ok && yaml_emitter_emit(out, &ev);
	for (size_t i = 0; ok && i < n->n; i++)
		ok = (!map || emit_text(out, n->v[i]->key, compose_yaml_is_plain(n->v[i]->key))) &&
		     yaml_emit(out, n->v[i]);
	ok = ok && (map ? yaml_mapping_end_event_initialize(&ev)
			: yaml_sequence_end_event_initialize(&ev));
	return ok && yaml_emitter_emit(out, &ev);
}

static int yaml_sink(void *data, unsigned char *p, size_t n)
{
	return buf_add(data, p, n) == 0;
}

int compose_yaml_write(const struct compose_node *n, struct buf *ret)
{
	yaml_emitter_t out;
	yaml_event_t ev;
	int ok;

	if (!yaml_emitter_initialize(&out))
		abort(); /* out of memory */
	yaml_emitter_set_output(&out, yaml_sink, ret);
	yaml_emitter_set_unicode(&out, 1);
	yaml_emitter_set_width(&out, -1);
	ok = yaml_stream_start_event_initialize(&ev, YAML_UTF8_ENCODING) &&
	     yaml_emitter_emit(&out, &ev) &&
	     yaml_document_start_event_initialize(&ev, NULL, NULL, NULL, 1) &&
	     yaml_emitter_emit(&out, &ev) && yaml_emit(&out, n) &&
	     yaml_document_end_event_initialize(&ev, 1) && yaml_emitter_emit(&out, &ev) &&
	     yaml_stream_end_event_initialize(&ev) && yaml_emitter_emit(&out, &ev);
	yaml_emitter_delete(&out);
	return ok ? buf_status(ret) : -EMSGSIZE;
}
