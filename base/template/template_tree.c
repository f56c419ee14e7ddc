/*
 * Frees the syntax tree of a template. See template_tree.h.
 */
#include "base/template/template_tree.h"

#include <stdlib.h>

#include "base/crypt/secret_memory.h"

static void pipe_done(struct tpl_pipe *p);

void tpl_term_done(struct tpl_term *t)
{
	free(t->name);
	json_decref(t->value);
	if (t->pipe)
		pipe_done(t->pipe);
	free(t->pipe);
	strs_done(&t->fields);
}

static void pipe_done(struct tpl_pipe *p)
{
	LIST_EACH (c, &p->commands) {
		LIST_EACH (t, &c->terms)
			tpl_term_done(t);
		free(c->terms.v);
	}
	free(p->commands.v);
	free(p->names[0]);
	free(p->names[1]);
	*p = (struct tpl_pipe){0};
}

static void tpl_nodes_done(struct tpl_nodes *nodes)
{
	LIST_EACH (n, &nodes->list) {
		pipe_done(&n->pipe);
		tpl_nodes_done(&n->body);
		tpl_nodes_done(&n->otherwise);
	}
	free(nodes->list.v);
	*nodes = (struct tpl_nodes){0};
}

void tpl_done(struct tpl_tree *tree)
{
	tpl_nodes_done(&tree->nodes);
	LIST_EACH (nodes, &tree->definitions)
		tpl_nodes_done(nodes);
	free(tree->definitions.v);
	json_decref(tree->names);
	secret_free(tree->source, tree->len + 1);
}
