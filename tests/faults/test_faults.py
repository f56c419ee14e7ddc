"""Failing system calls and kills of the daemon during the main operations. See README.md."""

import contextlib
import os
import random
import re
from collections import Counter

import cgrouplib
import pytest
from injectlib import NEEDS
from scenariolib import SCENARIOS
from sweeplib import Sweep
from waiting import chosen_seed

pytestmark = NEEDS
SELECTION = os.environ.get("SHOAL_FAULTS")
SAMPLE = 12  # random faults for each operation
FAILURES_MAX = 20  # for each operation, since a failure may take a whole deadline
# The sample always has the last fault that matches each of these patterns, because it once exposed a bug.
REGRESSIONS = {
    "start": ["sendto:shim_client_flush.*ENOBUFS", "sync_send<launch_start.*ENOBUFS", "fcntl:peer_put_fds",
              "faccessat2?:cgroup_root_open<cgroup_make_in", "openat:.*cgroup_write_num<v1_set_memory",
              "open_tree:rootfs_open<", "mount_setattr:rootfs_cgroup_mount", "openat:open_null",
              "stat.*:user_read_file", "access.*hosts_write", "access.*snapshot_dirs", "access.*init_layer_ensure",
              "openat:.*volume_read<volume_mount", "recvmsg:.*nft_table_exists", "fsync:db_sync.*EIO"],
    "exec": ["fcntl:engine_exec_start", "openat:launch_pid_of", "unshared_namespaces.*:1#1:",
             "unshared_namespaces.*:2#1:", "search_path<program_find", "socket:connect_to<shim_connect"],
    "build": ["stat.*:layer_known<layer_find<cached_layer_pin", "openat2:.*path_open<copier_prepare"],
    "join": ["openat:libsqlite3<db_connect<.*ENOSPC"],
    "start-userns": ["capset:userns_set_fs_ids", "stat.*:needs_nat"],
    "pull": ["write:unpack_serve_send.*ENOBUFS"],
    "stop": ["peer_flush<peer_read.*ENOBUFS", "setns:netns_enter<net_ports_remove",
             "unlinkat:dir_remove_all<dir_remove<run_dir_remove.*EIO"],
    "deploy": ["pwrite64:.*<doc_write:2#1:kill"],
    "recover": ["read:.*segment_read", "openat:.*segment_read", "read:.*snapshot_read", "openat:kept_load",
                "fsync:dir_sync_parent.*swarm_state_update:3#1:EIO", "write:.*swarm_identity_store.*kill",
                "getdents64:libuv<disk_load.*#1:EIO"],
    "cp-in": ["source_is_ready"],
    "cp-as-user": ["openat2:.*copy_file_read:1#1:"],
    "volume-fill": ["openat2:.*fill_sources_open", "symlinkat:.*copy_one.*ENOSPC", "symlinkat:.*copy_one.*kill",
                    "renameat2:.*stage_publish.*kill"],
    "cp-out": ["fgetxattr:pack_file", "fstatfs:container_root_join"],
    "volume-prune": ["openat:.*volume_read<volume_add.*#1:", "openat:.*volume_read<volume_add"],
}


def choose(operation, faults):
    if SELECTION:
        return [fault for fault in faults if re.search(SELECTION, fault.name)]
    chosen = random.Random(chosen_seed()).sample(sorted(faults), min(SAMPLE, len(faults)))
    for pattern in REGRESSIONS.get(operation, []):
        matching = [fault for fault in faults if re.search(pattern, fault.name)]
        assert matching or (cgrouplib.V2 and "cgroup" in pattern), f"no call matches {pattern}; update REGRESSIONS"
        chosen += matching[-1:]
    return chosen


@pytest.mark.parametrize("operation", SCENARIOS)
def test_operation_survives_faults(operation):
    outcomes, failures = Counter(), []
    with contextlib.closing(Sweep(SCENARIOS[operation])) as sweep:
        faults = sweep.list_faults()
        for fault in choose(operation, faults):
            try:
                outcome = sweep.inject(fault)
            except Exception as error:
                outcome = "failed"
                failures.append(f"SHOAL_FAULTS='{fault.name}'\n{fault.stack}\n{error!r}\n{sweep.log()}")
                sweep.close()
            outcomes[outcome] += 1
            if len(failures) == FAILURES_MAX:
                break
    print(f"{operation}: {outcomes.total()} of {len(faults)} faults: {dict(outcomes)}")
    if failures:
        pytest.fail("\n".join(failures), pytrace=False)
    assert outcomes.total() > outcomes["not reached"], "no fault was injected"
