# Converts the --help output of shoal-oci and its commands to a man page.
# Usage: cmake -DPROGRAM=shoal-oci -DVERSION=X.Y.Z -DOUTPUT=shoal-oci.8 -P oci_man.cmake

# Sets `help` to the output of `shoal-oci ARGN --help`, escaped for roff, and `options` to its
# options as tagged paragraphs.
function(read_help)
	execute_process(COMMAND ${PROGRAM} ${ARGN} --help OUTPUT_VARIABLE text COMMAND_ERROR_IS_FATAL ANY)
	string(REPLACE "\\" "\\e" text "${text}")
	string(REPLACE "-" "\\-" text "${text}")
	string(REPLACE "'" "\\(aq" text "${text}")
	string(REGEX REPLACE "^.*OPTIONS:\n" "\n" list "${text}")
	string(REGEX REPLACE "\n   ([^\n]*[^ \n])  +([^\n]*)" "\n.TP\n\\\\fB\\1\\\\fR\n\\2" list "${list}")
	set(help "${text}" PARENT_SCOPE)
	set(options "${list}" PARENT_SCOPE)
endfunction()

read_help()
set(page ".TH shoal-oci 8 \"\" \"Shoal ${VERSION}\" \"Shoal Manual\"
.nr HY 0
.nh
.ds AD l
.ad l
.SH NAME
shoal\\-oci \\- OCI container runtime
.SH SYNOPSIS
shoal\\-oci [global options] command [command options] [arguments...]
.SH DESCRIPTION
\\fBshoal\\-oci\\fR runs containers from OCI bundles.
It has the command line of runc, so that podman and containerd can use it as their runtime.
\\fBshoald\\fR does not need it.
.SH GLOBAL OPTIONS${options}.SH COMMANDS
")
string(REGEX REPLACE "^.*\nCOMMANDS:(.*)GLOBAL OPTIONS:.*$" "\\1" commands "${help}")
string(REGEX MATCHALL "\n   [a-z]+" commands "${commands}")
foreach(command ${commands})
	string(STRIP "${command}" command)
	read_help(${command})
	if(NOT help MATCHES "^NAME:\n[^\n]* \\\\- ([^\n]*)\n\nUSAGE:\n +([^\n]*[^ \n])")
		message(FATAL_ERROR "cannot parse the output of shoal-oci ${command} --help")
	endif()
	string(APPEND page ".SS ${CMAKE_MATCH_2}\n${CMAKE_MATCH_1}${options}")
endforeach()
file(WRITE ${OUTPUT} "${page}.SH SEE ALSO\n\\fBshoal\\fR(1), \\fBshoald\\fR(8)\n")
