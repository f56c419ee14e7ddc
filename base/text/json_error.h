/*
 * Messages for JSON that cannot be parsed.
 */
#pragma once

#include <jansson.h>

/* Returns jansson's message, unless that names one of its flags. It is valid as long as `why`. */
static inline const char *json_error_message(const json_error_t *why)
{
	return json_error_code(why) == json_error_null_character
		       ? "a string contains a NUL character (\\u0000)"
		       : why->text;
}
