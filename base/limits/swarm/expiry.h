/*
 * Limits of stacks that expire (docs/design/stacks.md).
 */
#pragma once

#define LIMIT_EXPIRED_STACKS 250u     /* expired stacks whose volumes some node has yet to delete */
#define LIMIT_EXPIRY_SPARED 1000u     /* names of an expired stack's volumes that others mount */
#define LIMIT_EXPIRY_RETRY_MS 30000   /* delay after a removal has failed */
#define LIMIT_EXPIRY_OVERDUE_MS 60000 /* after which a stack that still exists is a problem */
