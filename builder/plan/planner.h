/*
 * The planner's state, shared by the files of this module.
 *
 * A draft is a stage of the Dockerfile while it is planned for one platform. When an instruction
 * needs a stage that is not planned yet, its function returns PLAN_WAIT. The planner then plans
 * that stage and repeats the instruction, so a function must not change its draft before it has all
 * its inputs. Waiting drafts form a linked stack, which takes the place of recursion.
 */
#pragma once

#include "builder/dockerfile/config.h"
#include "builder/dockerfile/dockerfile.h"
#include "builder/plan/plan.h"
#include "runtime/image/format/platform.h"

#define PLAN_WAIT 1

/* A FROM instruction, which `n_body` more instructions follow. */
struct stage_text {
	const struct instruction *from;
	size_t n_body;
	char *name; /* in lower case; may be NULL */
};

enum draft_state { DRAFT_NEW, DRAFT_OPEN, DRAFT_PLANNED };

struct draft {
	const struct stage_text *text;
	enum draft_state state;
	struct draft *waiter; /* the draft that waits for this one */
	struct plan_stage stage;
	uint32_t index;     /* in the plan, once it is planned */
	size_t config_size; /* as JSON, once it is planned */

	bool has_base;
	LIST_OF(struct instruction) triggers; /* ONBUILD instructions of the base */
	size_t next, n_instructions;          /* positions in the triggers and then the body */
	unsigned shown, n_shown;              /* the numbers in "[2/3]" */
	unsigned last_line[KEYWORD_COUNT];    /* of each keyword in the body so far */

	struct config_editor editor;
	struct strs scope; /* "NAME=value" from ENV and ARG */
	struct words_vars vars;
	struct strs declared; /* the names in its ARG instructions */
};

struct resolved_image {
	char *key; /* its reference and platform */
	struct plan_image image;
	size_t config_size;
	bool shown;              /* BuildKit shows one FROM line for all stages that use it */
	struct plan_input stage; /* the stage that only reads it, if there is one yet */
};

struct planner {
	const struct plan_options *options;
	const struct build_request *request;
	struct plan plan;
	struct dockerfile file;
	size_t n_global_args; /* the instructions before the first FROM */
	LIST_OF(struct stage_text) texts;
	size_t target;     /* an index into `texts` */
	bool label_stages; /* the names of steps include their stage */
	struct lexer lexer;
	LIST_OF(struct resolved_image) images;
	struct strs proxy_env;
	struct strmap unused_args;
	struct strs skipped_checks;
	bool warnings_fail;

	/* These are set for one platform at a time. */
	struct image_platform platform;
	char *platform_text;
	struct strs globals; /* "NAME=value" from the ARG instructions before FROM */
	struct words_vars global_vars;
	struct draft *drafts; /* one for each of `texts` */
	struct draft *wanted; /* the reason for PLAN_WAIT */

	struct build_lines lines; /* of the current instruction */
	struct err *e;
};

extern const struct table plan_source_table, plan_stage_table, plan_step_table;
extern const char *const plan_mount_types[PLAN_MOUNT_SSH + 1];
extern const char *const plan_sharing_modes[CACHE_LOCKED + 1];

static inline struct build_lines lines_of(const struct instruction *in)
{
	return (struct build_lines){in->first_line, in->last_line};
}

/* Expands an argument with the current variables. The caller frees `*ret`. */
static inline int planner_expand(struct planner *p, const char *text, char **ret)
{
	return words_expand(&p->lexer, text, WORDS_ARGUMENT, ret, p->e);
}

/* ---- stage.c ---- */

/* Plans a stage and all that it needs. */
int stage_plan(struct planner *p, struct draft *d);
void draft_done(struct draft *d);
/* Returns 0 if `d` is planned, PLAN_WAIT if it is not, or an error if it needs itself. */
int draft_require(struct planner *p, struct draft *d);
/* Moves a finished stage into the plan. */
int stage_add(struct planner *p, struct plan_stage *stage, uint32_t *ret_index);

/* ---- base.c ---- */

/* Sets up the draft from its FROM instruction. May return PLAN_WAIT. */
int base_plan(struct planner *p, struct draft *d);

/* ---- inputs.c ---- */

/* Parses a platform, and drops the variant if it is implied. Free `ret` with table_done(). */
int platform_normalize(const char *text, struct image_platform *ret, struct err *e);
/* Charges a copy of the configuration to the budget, and returns its size as JSON. */
int config_measure(struct planner *p, const struct image_config *config, size_t *ret_size);

/* What a name stands for: files, an image, or (if both are NULL) an empty file system. */
struct origin {
	const char *context;  /* the name of the named context, if it is one */
	const char *location; /* of that context, if it is files */
	const char *image;    /* a reference */
	bool prior_result;    /* `image` is "input:KEY" */
};
/* Looks `name` up among the named contexts. If it is not there, it is an image or "scratch". */
int origin_find(struct planner *p, const char *name, const char *platform, struct origin *ret);
/* Resolves the image of an origin that has one. The result is valid until the next call. */
int origin_image(struct planner *p, const struct origin *o, const char *platform,
		 struct resolved_image **ret);

/* Returns the last of the first `n` stages that has this name, or NULL. */
struct draft *draft_find(const struct planner *p, const char *name, size_t n);
/* Returns the name of the stage for which `name` may be a typo, or NULL. */
const char *stage_suggest(const struct planner *p, const char *name);
/* Finds what a --from names. NULL is the build context. May return PLAN_WAIT. */
int input_find(struct planner *p, const struct draft *d, const char *from, struct plan_input *ret);
/* Notes that a step reads `path` from the input. */
void input_read(struct planner *p, struct plan_input input, const char *path);
/* Adds a copy of `source` to the plan, unless it has an equal one. */
int source_add(struct planner *p, const struct plan_source *source, struct plan_input *ret);
/* Sorts the paths of each context and removes duplicates. */
void sources_finish(struct plan *plan);

/* ---- args.c ---- */

/* Reads the build arguments that apply without an ARG instruction. */
void args_init(struct planner *p);
/* Sets the predefined arguments for the current platform, and those before the first FROM. */
int globals_plan(struct planner *p);
/* Warns about build arguments that no ARG instruction has declared. */
int args_check_unused(struct planner *p);

/* ---- args.c, copy.c, run.c and mount.c. These may return PLAN_WAIT. ---- */

int arg_plan(struct planner *p, struct draft *d, const struct instruction *in,
	     struct plan_step *step);
int copy_plan(struct planner *p, struct draft *d, const struct instruction *in,
	      struct plan_step *step);
int run_plan(struct planner *p, struct draft *d, const struct instruction *in,
	     struct plan_step *step);
/* Adds the mount of one --mount flag. */
int mount_plan(struct planner *p, const struct draft *d, const char *flag, struct plan_run *run);
/* Fails unless the name of a heredoc can be that of a file. */
int heredoc_name_check(const struct heredoc *doc, struct err *e);

/* ---- describe.c. The caller frees the results. ---- */

/* Returns `text` with the prefix of the stage's next visible step, such as "[build 2/3] ". */
char *describe_position(const struct planner *p, struct draft *d, const char *text);
/* Returns `text`, a form of the instruction, without the credentials in the URLs of an ADD. */
char *describe_redacted(const struct instruction *in, const char *text);
/*
 * Returns the name of the step that loads an image, or NULL if it is not shown. `d` is NULL for an
 * image that is only read.
 */
char *describe_image(const struct planner *p, struct draft *d, const struct origin *o,
		     struct resolved_image *image);
/* Returns the instruction as BuildKit shows it, without a prefix. */
char *describe_instruction(struct planner *p, const struct instruction *in);
/* Returns the history entry for the instruction that `editor` has just applied, or NULL. */
char *describe_config(struct config_editor *editor, enum keyword keyword);
/* Sorts a list of strings and removes duplicates. */
void strings_sort_unique(struct strs *list);

/* ---- checks.c ---- */

/* Applies the "check" directive, or the build argument that replaces it. */
int checks_init(struct planner *p);
/* Adds a warning for the current lines, or fails if warnings are errors. `rule` may be NULL. */
int checks_warn(struct planner *p, const char *rule, const char *fmt, ...)
	__attribute__((format(printf, 3, 4)));
/* Looks for common mistakes in an instruction of the Dockerfile. `d` is NULL before FROM. */
int checks_run(struct planner *p, struct draft *d, const struct instruction *in);
