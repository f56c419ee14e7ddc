/*
 * Recipes, which reproduce a layer's tar byte for byte from its unpacked files.
 *
 * A recipe is the equivalent of Docker's tar-split data. It holds all bytes of the tar except file
 * contents (that is, headers and padding), and the paths of the files that go between them. A layer
 * can therefore be stored only in unpacked form, and still be saved or pushed under its diff ID. If
 * no recipe is possible (a member replaces an earlier one), the blob is kept instead.
 *
 * The file is compressed with zstd. It starts with "shoal-recipe 1\n", followed by these records,
 * in which numbers are base-128 varints:
 *   'L' length bytes        literal bytes of the tar
 *   'F' size length path    the content of a file
 *   'E' length              the end, with the length of the whole tar
 */
#pragma once

#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

#include "base/err.h"
#include "base/mem.h"

#define RECIPE_NAME "recipe"

struct recipe_writer;

/* Creates the file "recipe" in `dirfd`. */
int recipe_writer_open(int dirfd, struct recipe_writer **ret, struct err *e);
void recipe_writer_close(struct recipe_writer *w);

/* Adds the next bytes of the tar. */
void recipe_write_literal(struct recipe_writer *w, const void *p, size_t n);
/* Records that the next `size` bytes of the tar are the content of `path`. */
void recipe_write_file(struct recipe_writer *w, uint64_t size, const char *path);
/* Finishes the recipe. Returns 0 or the first write error. */
int recipe_end(struct recipe_writer *w, struct err *e);

/*
 * A reader that rebuilds the tar from `layerfd`/recipe and `layerfd`/diff. The caller pulls one
 * chunk at a time, so a slow consumer blocks no thread.
 */
struct recipe_reader;
int recipe_open(int layerfd, struct recipe_reader **ret, struct err *e);
/*
 * Reads the next bytes, which are valid until the next call. Returns their number, 0 at the end, or
 * -EUCLEAN if the recipe or a file is damaged. The caller must verify the digest of the output.
 */
ssize_t recipe_next(struct recipe_reader *r, const void **ret, struct err *e);
void recipe_close(struct recipe_reader *r);
/* Computes the tar's length from the recipe alone. Errors as for recipe_next(). */
int recipe_length(int layerfd, uint64_t *ret, struct err *e);
