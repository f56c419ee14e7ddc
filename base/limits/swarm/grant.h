/*
 * Limits of a token's scope.
 */
#pragma once

#define LIMIT_SCOPE_STACKS 256u   /* stacks of one token */
#define LIMIT_SCOPE_GRANTS 256u   /* grants of one token */
#define LIMIT_SCOPE_TENURES 1024u /* patterns and existing stacks that one token remembers */
#define LIMIT_GRANT_TEXT 512u     /* bytes of one grant */
