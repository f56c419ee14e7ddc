shoal_library(api DEPS agent manager model base)

# The web UI is embedded. Its terminal comes from Debian's package, and is left out without it.
set(SHOAL_XTERM /usr/share/nodejs/xterm CACHE PATH "Directory of the npm package xterm")
file(GLOB_RECURSE ui_sources CONFIGURE_DEPENDS ${PROJECT_SOURCE_DIR}/ui/*)
file(GLOB xterm_sources CONFIGURE_DEPENDS ${SHOAL_XTERM}/lib/xterm.js)
set(embed_ui ${PROJECT_SOURCE_DIR}/cmake/embed_ui.cmake)
add_custom_command(OUTPUT ui/ui_files.c DEPENDS ${embed_ui} ${ui_sources} ${xterm_sources}
	COMMAND ${CMAKE_COMMAND} -DSOURCE=${PROJECT_SOURCE_DIR}/ui -DXTERM=${SHOAL_XTERM}
		-DWORK=${CMAKE_CURRENT_BINARY_DIR}/ui -P ${embed_ui})
target_sources(shoal_api PRIVATE ${CMAKE_CURRENT_BINARY_DIR}/ui/ui_files.c)

# GET /version reports the commit and its date. A build from a source archive omits them.
find_package(Git QUIET)
if(GIT_FOUND)
	execute_process(COMMAND ${GIT_EXECUTABLE} log -1 --format=%h|%cI
		WORKING_DIRECTORY ${PROJECT_SOURCE_DIR} RESULT_VARIABLE failed
		OUTPUT_VARIABLE commit OUTPUT_STRIP_TRAILING_WHITESPACE ERROR_QUIET)
	if(NOT failed AND commit MATCHES "^([0-9a-f]+)[|](.+)$")
		set_source_files_properties(host/system.c PROPERTIES COMPILE_DEFINITIONS
			"SHOAL_GIT_COMMIT=\"${CMAKE_MATCH_1}\";SHOAL_BUILD_TIME=\"${CMAKE_MATCH_2}\"")
	endif()
endif()
