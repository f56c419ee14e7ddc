/*
 * Limits of patterns for file paths, and of the ignore files that list them.
 */
#pragma once

#define LIMIT_PATH_PATTERN 4096        /* bytes of one pattern */
#define LIMIT_PATH_PATTERNS (4u << 20) /* bytes of a list of patterns, or of an ignore file */
