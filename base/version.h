/*
 * The version of this build, which deploy/version derives from the commit.
 *
 * The programs link a generated file that defines these strings, so a commit recompiles only that
 * file. The macro SHOAL_VERSION is the release alone, such as "0.4.0". It is for text that must not
 * change with each commit, such as manual pages, images and HTTP headers.
 */
#pragma once

extern const char build_version[];
/* The abbreviated commit and its time in RFC 3339. Both are empty if the commit is unknown. */
extern const char build_commit[];
extern const char build_time[];
