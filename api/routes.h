/*
 * Notes on routes, for the generated API reference.
 *
 * Whether a route is implemented follows from the handler tables. These notes add what those cannot
 * show: which routes are Shoal's extensions, and which handlers do less than Docker's.
 */
#pragma once

enum api_route_kind {
	API_ROUTE_EXTENSION, /* not part of the Engine API; described in the OpenAPI file */
	API_ROUTE_PARTIAL,   /* the handler refuses some of what Docker accepts */
	API_ROUTE_STUB,      /* the handler gives a fixed response that keeps clients working */
	API_ROUTE_REFUSED,   /* the handler exists only to answer 501 with its own message */
};

struct api_route_note {
	const char *name; /* as in api_all_routes */
	enum api_route_kind kind;
	const char *text;
};

/* Ends with a row whose name is NULL. */
extern const struct api_route_note api_route_notes[];
