# Writes the definitions of base/version.h to the file OUTPUT, unless it already has them.
execute_process(COMMAND bash ${CMAKE_CURRENT_LIST_DIR}/../deploy/version OUTPUT_VARIABLE version
	OUTPUT_STRIP_TRAILING_WHITESPACE COMMAND_ERROR_IS_FATAL ANY)
if(version MATCHES "git(....)(..)(..)(..)(..)(..)[.][1-9][0-9]*[.]([0-9a-f]+)")
	set(time "${CMAKE_MATCH_1}-${CMAKE_MATCH_2}-${CMAKE_MATCH_3}")
	string(APPEND time "T${CMAKE_MATCH_4}:${CMAKE_MATCH_5}:${CMAKE_MATCH_6}+00:00")
	set(commit ${CMAKE_MATCH_7})
endif()
file(CONFIGURE OUTPUT ${OUTPUT} @ONLY CONTENT [[
#include "base/version.h"

const char build_version[] = "@version@";
const char build_commit[] = "@commit@";
const char build_time[] = "@time@";
]])
