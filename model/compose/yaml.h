/*
 * Reading and writing YAML with libyaml.
 *
 * The reader handles anchors, aliases, merge keys (<<) and the tags !reset and !override.
 */
#pragma once

#include "base/buf.h"
#include "model/compose/node.h"

/*
 * Parses one document. `file` is the name for messages and must outlive the nodes. Each node is
 * deducted from `*budget`. Returns 0, or -EINVAL with the source position.
 */
int compose_yaml_read(const char *file, const char *text, size_t n, size_t *budget,
		      struct compose_node **ret, struct err *e);
/* Returns the first line that has a no-break space in its indentation or after a key, or 0. */
size_t compose_yaml_no_break_space(const char *text);
/*
 * Appends `text` with `word` in place of the scalars at `spans`, which it sorts. Their anchors and
 * tags stay, and so do all line numbers.
 */
void compose_yaml_replace(const char *text, struct compose_span *spans, size_t n, const char *word,
			  struct buf *ret);
/* Returns whether both YAML 1.1 and 1.2 read the text as a string if it has no quotes. */
bool compose_yaml_is_plain(const char *text);
/* Appends the tree as a YAML document. Returns -EMSGSIZE if it exceeds the buffer's limit. */
int compose_yaml_write(const struct compose_node *n, struct buf *ret);
