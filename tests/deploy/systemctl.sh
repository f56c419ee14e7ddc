#!/bin/sh
# Stands in for systemctl on the hosts of installlib.py. It runs the real daemon by the unit's ExecStart, and finds the
# unit in systemd's order. It has no socket activation. tests/vm/test_debian.py tests with systemd itself.
state=/run/systemd
wants=/etc/systemd/system/multi-user.target.wants
[ "$1" != --quiet ] || shift
pid=$(cat $state/pid 2>/dev/null) && [ -e "/proc/$pid/exe" ] || pid=0

unit_file() {
	for directory in /etc /usr/local/lib /usr/lib; do
		[ ! -e "$directory/systemd/system/$1" ] || { echo "$directory/systemd/system/$1" && return; }
	done
	return 1
}

wait_for_exit() {
	while [ -e "/proc/$pid/exe" ]; do sleep 0.01; done
}

# Waits until the daemon responds. Fails if it exits.
wait_for_start() {
	until curl --silent --fail --noproxy '*' --unix-socket /run/shoal/shoal.sock http://localhost/_ping >/dev/null; do
		[ -e "/proc/$pid/exe" ] || return 1
		sleep 0.01
	done
}

stop() {
	[ "$pid" = 0 ] || kill "$pid"
	wait_for_exit
}

start() {
	setsid sh -c "exec $(cat $state/command)" </dev/null >>$state/journal 2>&1 9>&- &
	pid=$!
	echo "$pid" >$state/pid
	wait_for_start
}

case $* in
daemon-reload) sed -n 's/^ExecStart=//p' "$(unit_file shoald.service || echo /dev/null)" >$state/command ;;
'show --property=MainPID '*) echo "$pid" ;;
'is-active shoald.'*) [ "$pid" != 0 ] ;;
is-active* | is-failed*) exit 3 ;;
is-enabled*) [ -L "$wants/$2" ] && unit_file "$2" >/dev/null ;;
enable* | reenable*)
	mkdir -p $wants
	for unit in "$@"; do
		case $unit in shoald.*) ln -sf "$(unit_file "$unit")" "$wants/$unit" ;; esac
	done
	;;
stop*shoald.service) stop ;;
'start shoald.service') [ "$pid" != 0 ] || start ;;
'restart shoald.service') stop && start ;;
show* | reset-failed* | 'start shoald.socket' | 'stop shoal.slice') ;;
*) echo "systemctl: the test does not expect $*" >&2 && exit 1 ;;
esac
