/*
 * Limits of the routing of published ports' replies.
 */
#pragma once

/* pairs of a source routing rule and an interface that replies follow, per address family */
#define LIMIT_SOURCE_ROUTES 256u
