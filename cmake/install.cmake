# `cmake --install BUILD --prefix PREFIX` installs the programs, which must share one directory, the
# systemd units with the daemon's path filled in, and the documentation.
include(GNUInstallDirs)
install(TARGETS shoald shoal shoal-shim shoal-init shoal-log shoal-compose shoal-unpack shoal-oci
	RUNTIME DESTINATION ${CMAKE_INSTALL_BINDIR})
install(FILES deploy/shoal.slice deploy/shoal-containers.service deploy/shoald.socket
	DESTINATION lib/systemd/system)
install(DIRECTORY deploy/monitoring DESTINATION share/shoal)
install(FILES deploy/host/90-shoal.conf DESTINATION lib/sysctl.d)
install(FILES deploy/host/05-shoal.link deploy/host/05-shoal.network DESTINATION lib/systemd/network)
install(FILES deploy/host/85-shoal.rules DESTINATION lib/udev/rules.d)
install(CODE "
	file(READ \"${PROJECT_SOURCE_DIR}/deploy/shoald.service\" unit)
	string(REPLACE /usr/local/bin \"\${CMAKE_INSTALL_PREFIX}/${CMAKE_INSTALL_BINDIR}\" unit \"\${unit}\")
	file(WRITE \"\$ENV{DESTDIR}\${CMAKE_INSTALL_PREFIX}/lib/systemd/system/shoald.service\" \"\${unit}\")")

install(FILES docs/reference/labels.md docs/reference/licences.md docs/reference/openapi.yaml
	DESTINATION ${CMAKE_INSTALL_DOCDIR})
# A cross build cannot run the generators, so it installs the pages of a native build, or none.
set(generated ${SHOAL_REFERENCE})
if(TARGET reference-files)
	set(generated ${PROJECT_BINARY_DIR}/reference)
endif()
if(generated)
	install(FILES ${generated}/shoal.1 DESTINATION ${CMAKE_INSTALL_MANDIR}/man1)
	install(FILES ${generated}/shoald.8 ${generated}/shoal-oci.8 DESTINATION ${CMAKE_INSTALL_MANDIR}/man8)
	install(FILES ${generated}/shoal.bash RENAME shoal
		DESTINATION ${CMAKE_INSTALL_DATADIR}/bash-completion/completions)
	install(FILES ${generated}/shoal.zsh RENAME _shoal DESTINATION ${CMAKE_INSTALL_DATADIR}/zsh/site-functions)
	install(FILES ${generated}/shoal.fish DESTINATION ${CMAKE_INSTALL_DATADIR}/fish/vendor_completions.d)
endif()
