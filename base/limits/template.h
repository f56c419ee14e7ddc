/*
 * Limits of Go templates.
 *
 * A step is one piece of text, one action or one iteration of a range. For the limit on an expanded
 * secret or config, see LIMIT_FILE_EXPANDED in secret.h.
 */
#pragma once

#define LIMIT_TEMPLATE_DEPTH 64u         /* nesting depth of blocks and parentheses */
#define LIMIT_TEMPLATE_STEPS 10000000u   /* steps of one --format template on one value */
#define LIMIT_TEMPLATE_VALUE (64u << 20) /* bytes of a string literal or of a function's result */

/* Placeholders are expanded on the daemon's event loop. */
#define LIMIT_PLACEHOLDER_STEPS 1000000u     /* steps of one text, including nested expansions */
#define LIMIT_PLACEHOLDER_GROWTH (64u << 10) /* bytes by which expansion may lengthen a setting */
