/*
 * The instructions that change an image's configuration: CMD, ENTRYPOINT, ENV, EXPOSE, HEALTHCHECK,
 * LABEL, ONBUILD, SHELL, STOPSIGNAL, USER, VOLUME and WORKDIR.
 */
#pragma once

#include "base/strset.h"
#include "builder/dockerfile/instruction.h"
#include "builder/dockerfile/words.h"
#include "runtime/image/format/config.h"

enum config_purpose {
	CONFIG_BUILD,
	CONFIG_CHANGE, /* for commit and import */
	CONFIG_CHECK,  /* keep only the results that later instructions depend on */
};

struct config_editor {
	enum config_purpose purpose;
	struct image_run *run;
	struct lexer *lexer;
	struct words_vars env; /* an index of run->env */
	struct strset volumes; /* an index of run->volumes */
	char *exposed;         /* a flag for each protocol and port; created on first use */
	bool classic;          /* set by the caller for Docker's classic builder */
	bool dir_clean;        /* run->working_dir is already normalised */
	bool cmd_set;          /* one of the instructions was CMD */
	/*
	 * The expanded arguments of the last ENV or LABEL ("name=value") or VOLUME. For
	 * CONFIG_BUILD, also the ports of the last EXPOSE ("80/tcp").
	 */
	struct strs values;
};

/* Prepares to edit `run`. Both it and the lexer are borrowed. */
void config_editor_init(struct config_editor *c, enum config_purpose purpose, struct image_run *run,
			struct lexer *lexer);
void config_editor_done(struct config_editor *c); /* accepts a zeroed editor */

/* Returns whether config_apply() takes this instruction. */
bool config_applies(enum keyword keyword);
/* Applies an instruction. Returns -EINVAL or -EMSGSIZE, and may have applied a part of it. */
int config_apply(struct config_editor *c, const struct instruction *in, struct err *e);

/* Appends the arguments that run `command` in the configuration's shell. */
void config_shell_command(const struct image_run *run, const char *command, struct strs *ret);
/* Returns the absolute, clean form of `path` in the directory `dir`, which may be NULL. Free it. */
char *config_path(const char *dir, const char *path);
