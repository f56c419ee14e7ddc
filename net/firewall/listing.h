/*
 * Lists the nftables rules of other programs.
 */
#pragma once

#include <jansson.h>

#include "base/err.h"

/*
 * Appends the objects of the calling thread's namespace to the array `ret`, in the format of
 * libnftables-json(5) and without the elements of sets. It omits dormant tables, Shoal's own, and
 * the temporary one that drops traffic while firewalld reloads.
 */
int listing_foreign_rules(json_t *ret, struct err *e);
