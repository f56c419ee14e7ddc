#!/bin/sh
# Lets the host run scripts (vmsystems.py). Each line on the serial port $1 is a script in base64. The response is a line
# with its exit status and its output in base64.
exec <>"$1" >&0
stty raw -echo
echo "0 "
while read -r script; do
	sh -ec "$(echo "$script" | base64 -d)" </dev/null >/run/shell-output 2>&1
	echo "$? $(base64 -w 0 /run/shell-output)"
done
