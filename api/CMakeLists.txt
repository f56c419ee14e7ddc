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
