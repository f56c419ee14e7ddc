/*
 * Limits of the quotas of stacks.
 */
#pragma once

#define LIMIT_QUOTAS 10000u         /* in a swarm */
#define LIMIT_QUOTA_CONSTRAINTS 16u /* of one quota */
#define LIMIT_QUOTA_CONSTRAINT 256u /* bytes of one */
#define LIMIT_QUOTA_WARNINGS 10u    /* objects of one kind that warnings about a quota name */
