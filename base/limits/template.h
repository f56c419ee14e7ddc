/*
 * Limits of Go templates.
 *
 * A step is one piece of text, one operand or one iteration of a range. For the limit on an
 * expanded secret or config, see LIMIT_FILE_EXPANDED in secret.h.
 */
#pragma once

#define LIMIT_TEMPLATE_DEPTH 64u         /* nesting depth of blocks, calls and parentheses */
#define LIMIT_TEMPLATE_OPERANDS 100000u  /* operands in the text of one template */
#define LIMIT_TEMPLATE_STEPS 10000000u   /* steps of one --format template on one value */
#define LIMIT_TEMPLATE_VALUE (64u << 20) /* bytes of a function's result */

/*
 * A service's templates are expanded on the daemon's event loop. Large values count as several
 * steps there, and each text may also take one step for every two of its bytes.
 */
#define LIMIT_PLACEHOLDER_STEPS 100000u      /* shared by a task's settings, or by its files */
#define LIMIT_PLACEHOLDER_NAME_STEPS 2000u   /* of a hostname, or a mount's source or target */
#define LIMIT_PLACEHOLDER_GROWTH (64u << 10) /* bytes by which expansion may lengthen a setting */
#define LIMIT_LOG_TAG_STEPS 20000u           /* of a log tag, whatever its length */
