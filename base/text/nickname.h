/*
 * Random names such as "daring_kepler", for objects that the user did not name.
 */
#pragma once

#include <stdbool.h>

/*
 * Returns a random name for which `taken` is false. After several attempts it appends a number, so
 * that a free name is always found. The caller frees the result.
 */
char *nickname_choose(bool (*taken)(const char *name, void *arg), void *arg);
