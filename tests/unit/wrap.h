/*
 * Intercepting functions with the linker's --wrap, in tests/unit/limits and tests/unit/mocked.
 *
 * Both macros must start a line, where tests/unit/CMakeLists.txt finds them.
 */
#pragma once

/* Declares wrap_NAME(), which receives the calls of NAME() from other files, and real_NAME(). */
#define WRAP(name)                                                                      \
	__typeof__(name) wrap_##name __asm__("__wrap_" #name), real_##name __asm__("__" \
										   "real_" #name)

/* Replaces NAME() with a function that returns the value of an expression. */
#define STUB(name, type, parameters, value) \
	WRAP(name);                         \
	type wrap_##name parameters         \
	{                                   \
		return (type)(value);       \
	}                                   \
	WRAP(name)
