"""Every feature that README.md lists has a test with real daemons and clients in the quick tier."""

import subprocess

from runner import parts
from runner.jobs import TOP

FEATURES = {
    "replicated services": "cluster/test_swarm.py::test_a_service_spreads_over_the_hosts",
    "global services and jobs": "host/test_cli_daemon.py::test_modes_with_docker",
    "updates and rollbacks": "host/test_service_update.py::test_update_and_rollback_by_the_docker_cli",
    "health checks": "host/test_service_health.py::test_an_unhealthy_one_is_replaced",
    "secrets and configs": "cluster/test_secrets.py::test_the_docker_client_does_it_all",
    "scheduled jobs": "host/test_cli_daemon.py::test_a_scheduled_job",
    "plans": "host/test_plan.py::test_a_plan_changes_nothing_and_comes_true",
    "autoscaling": "host/test_autoscale.py::test_memory",
    "rebalancing": "cluster/test_rebalance.py::test_a_worker_joins_and_the_leader_is_killed",
    "depends_on": "host/test_stack.py::test_services_wait_for_one_another",
    "exec in any task": "cluster/test_task_exec.py::test_from_any_manager_to_any_node",
    "GPUs": "host/test_service_node.py::test_named_and_numbered_are_given_once_and_come_back",
    "devices": "host/test_service_node.py::test_a_permitted_device",
    "volume plugins": "host/test_volume_plugins.py::test_tasks_wait_for_a_node_with_the_plugin",
    "stacks": "host/test_stack.py::test_deploy_again_prune_and_rm",
    "migration": "cluster/test_migrate.py::test_a_stack_moves_and_returns",
    "several managers": "cluster/test_swarm.py::test_the_leader_is_killed_and_the_service_goes_on",
    "mutual TLS": "cluster/test_strangers.py::test_without_a_certificate_only_joining_is_served",
    "autolock": "cluster/test_autolock.py::test_the_docker_cli_locks_unlocks_and_rotates",
    "root rotation": "cluster/test_root_rotation.py::test_docker_rotates_the_root_while_tasks_serve",
    "external CAs": "cluster/test_external_ca.py::test_an_external_ca_signs_although_the_swarm_has_the_key",
    "TLS on the API": "host/test_tls.py::test_exec_and_attach_pass_half_closes",
    "tokens": "cluster/test_tokens.py::test_revocation_closes_streams_on_every_manager",
    "roles": "host/test_route_roles.py::test_every_route",
    "stacks and grants": "cluster/test_ci_page.py::test_a_job_deploys_its_stack_in_five_commands",
    "the audit log": "cluster/test_audit.py::test_records_of_writes_survive_the_leader",
    "changing secrets": "host/test_secret_rotation.py::test_deploying_again_rolls_and_a_rollback_restores",
    "backup": "cluster/test_backup.py::test_a_backup_under_load_is_restored_beside_the_running_swarm",
    "recovery": "cluster/test_recovery.py::test_one_manager_of_three_goes_on_and_the_lost_come_back",
    "reconciliation": "cluster/test_reconcile.py::test_tasks_are_replaced_after_their_records_and_containers_are_lost",
    "sticky placement": "cluster/test_node_loss.py::test_a_sticky_task_waits_for_its_node_until_it_is_released",
    "virtual addresses": "cluster/test_vips.py::test_tasks_take_turns_and_see_their_client",
    "published ports": "cluster/test_mesh.py::test_every_node_answers_and_the_client_is_seen",
    "overlays": "cluster/test_swarm.py::test_tasks_find_each_other_by_name_across_hosts",
    "encrypted overlays": "cluster/test_encrypted.py::test_tasks_reach_each_other_without_plain_vxlan",
    "bridges": "host/test_ports.py::test_a_port_answers_over_both_families_from_everywhere",
    "macvlan and ipvlan": "host/test_macvlan.py::test_containers_stand_in_the_lan",
    "IPv6": "cluster/test_ipv6.py::test_tasks_find_and_reach_each_other",
    "names": "cluster/test_names.py::test_an_alias_has_tasks",
    "tracing": "cluster/test_trace.py::test_every_hop_of_what_works",
    "run": "host/test_cli_daemon.py::test_run_gives_the_output_and_the_status",
    "exec": "host/test_exec.py::test_output_status_and_input",
    "attach": "host/test_cli_attached.py::test_attach",
    "logs": "host/test_cli_daemon.py::test_logs_follow",
    "log drivers": "host/test_log_drivers.py::test_logs_reads_the_cache",
    "stats": "host/test_stats.py::test_one_answer_has_two_readings",
    "limits": "host/test_update.py::test_a_running_one_at_once_and_at_its_next_start",
    "containers outlive the daemon": "host/test_daemon_killed.py::test_a_log_has_each_line_once",
    "cp": "host/test_copy.py::test_files_go_in_and_out_with_the_docker_cli",
    "GPUs of containers": "host/test_cdi.py::test_edits_are_applied",
    "the ingress network": "cluster/test_ingress.py::test_a_service_that_only_publishes_has_addresses",
    "Docker's socket": "host/test_api_socket.py::test_an_unused_path_is_served_for_the_group_docker",
    "daemon.json": "host/test_daemon_json.py::test_accepted",
    "API versions": "host/test_api_versions.py::test_containers",
    "commit": "host/test_commit.py::test_commit_makes_an_image_that_shows_the_same",
    "export": "host/test_commit.py::test_export_has_what_the_container_sees",
    "pull": "host/test_registry.py::test_docker_pulls_and_runs",
    "push": "host/test_registry_push.py::test_what_was_loaded_is_pushed",
    "load and save": "host/test_image_archive.py::test_docker_saves_and_loads_the_same_image",
    "import": "host/test_image_import.py::test_docker_imports_and_runs_it",
    "tag and remove": "host/test_cli_daemon.py::test_names_of_images",
    "history": "host/test_image_usage.py::test_shoal_prints_what_docker_prints",
    "prune": "host/test_image_usage.py::test_prune_takes_what_nobody_needs",
    "registry logins": "host/test_registry.py::test_a_login_opens",
    "image transfer between nodes": "cluster/test_image_sharing.py::test_what_one_node_has_runs_on_all",
    "image pins": "cluster/test_image_pins.py::test_a_forced_update_runs_the_image_that_was_loaded_last",
    "builds": "host/test_build_solver.py::test_a_rebuild_comes_from_the_cache_until_a_file_changes",
    "builds of stacks": "cluster/test_stack_build.py::test_every_node_runs_the_build_and_only_changed_services_roll",
    "shoal-oci": "host/test_oci_beside.py::test_flags_of_exec",
}


def test_every_feature_has_a_quick_test():
    files = sorted({test.partition("::")[0] for test in FEATURES.values()})
    listed = subprocess.run([*parts.PYTEST, "--collect-only", "-m", parts.QUICK_MARKS, *files], cwd=TOP / "tests",
                            capture_output=True, text=True)
    assert listed.returncode == 0, listed.stdout
    quick = {line.partition("[")[0] for line in listed.stdout.splitlines()}
    assert not {feature: test for feature, test in FEATURES.items() if test not in quick}
