/*
 * Limits of a token's scope.
 */
#pragma once

#define LIMIT_SCOPE_STACKS 256u /* stacks of one token */
#define LIMIT_SCOPE_GRANTS 256u /* grants of one token */
#define LIMIT_GRANT_TEXT 512u   /* bytes of one grant */
