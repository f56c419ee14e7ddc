/*
 * Limits of the search for images in an OCI layout.
 */
#pragma once

#define LIMIT_LAYOUT_DOCUMENTS 8192 /* reads of manifests and nested indexes for one archive */
