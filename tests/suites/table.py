"""The suites: which tests each one has, and which changed paths select it.

A suite takes at most 20 minutes on two slow cores, besides its build. Split one that outgrows that.
"""

from __future__ import annotations

import dataclasses
import fnmatch


@dataclasses.dataclass(frozen=True)
class Test:
    number: int  # As ctest counts it.
    name: str
    labels: frozenset[str] = frozenset()
    files: frozenset[str] = frozenset()  # The repository's files that its command names.


@dataclasses.dataclass(frozen=True)
class Suite:
    """`tests` and `paths` hold shell patterns. In `tests`, `label:NAME` is a ctest label."""

    name: str
    about: str
    tests: str
    paths: str = ""
    preset: str = "release"
    targets: str = "all test_programs"
    needs_servers: bool = False
    # CI lists such a suite but does not run it. It needs a long build, Docker or much memory.
    by_hand: bool = False


# Besides the unit tests, ./check runs one process test for each capability.
QUICK_TESTS = """
    label:quick includes clang_format flake8 docs.pages install_onnxruntime python_install
    conformance_test event_file_test fit_browser_test python_test.quick
    core.core.test_it_trains_the_same_models
    docs.walkthrough.test_the_mean_of_the_last_ensemble_is_the_model_of_the_run
    docs.walkthrough.test_the_readme_prints_what_it_shows
    docs.walkthrough.test_the_study_across_hospitals_finds_the_true_hazard_ratios
    governance.approval.test_one_approval_covers_each_kind_of_run
    governance.record.test_the_record_has_the_approved_text_and_outlasts_crashes
    integration.access.test_roles_revocations_and_audit
    integration.certs.test_a_sites_key_never_leaves_it
    integration.check.test_the_manuals_command_passes_and_leaves_no_trace
    integration.compression.test_messages_and_transfers_give_the_simulator_s_model
    integration.consortium.test_the_manual_reaches_a_secure_fit_and_pins_the_keys
    integration.direct.test_clients_on_either_path_make_the_simulators_model
    integration.fleet.test_devices_that_check_in_once_train_a_model
    integration.gossip.test_mutual_tls
    integration.gossip_resume.test_listed_peers_resume_if_one_has_a_later_checkpoint
    integration.pairwise.test_a_run_learns_and_ends_with_one_model
    integration.peer_starts.test_all_ways_to_run_make_the_same_model
    integration.personal.test_ditto_follows_the_paper
    integration.pictures.test_the_suggested_run_file_trains
    integration.programs.test_fed_buff_replays_bit_for_bit
    integration.queue.test_runs_share_the_clients_and_come_to_the_same_models
    integration.released.test_a_run_goes_on
    integration.released_02.test_prepared_run_predicts_and_resumes
    integration.released_03.test_private_run_resumes_with_its_plan_and_its_ledger
    integration.released_06.test_default_runs_end_with_the_same_bits
    integration.run.test_processes_and_simulator_make_the_same_model_and_replay_proves_it
    integration.run_resume.test_with_state_at_the_clients
    integration.secure_sum.test_run_equals_its_simulation_and_replays
    integration.service.test_clients_of_a_stopped_run_wait_for_the_next
    integration.site.test_runs_go_on_without_a_site_that_refuses_them
    integration.sites.test_roles_refusals_and_a_retired_site
    integration.standby.test_a_queue_goes_on_with_its_standby
    integration.versions.test_a_site_is_refused_and_listed_until_it_is_upgraded
    onnx.exported.test_a_client_gets_the_file_once_and_says_what_it_lacks
    papers.compare.test_tunes_on_held_out_rows_and_pairs_seeds
    statistics.choice.test_trees_win_if_columns_interact_and_each_site_alone_is_worse
    statistics.newton.test_fits_equal_the_pooled_ones
    statistics.validation.test_a_logistic_model
    tables.private_survey.test_one_run_with_its_survey_may_use_a_whole_budget
    tables.table_checks.test_positive_class
    trees.trees.test_every_way_to_run_gives_the_same_bits
"""

CPP_SOURCES = "*/*/*.cc */*/*.h"

# Each test of the release build belongs to the first suite that matches it.
SUITES = {suite.name: suite for suite in [
    Suite("quick", "the unit tests, 500 fault schedules, and one process test for each capability",
          QUICK_TESTS, targets="all"),
    Suite("lint", "clang-tidy on what has changed, and the type checker",
          "clang_tidy python_types python_typed_use suites_types",
          targets="all", needs_servers=True),
    Suite("sanitizers", "parsers, fuzz seeds and state machines under AddressSanitizer and UBSan",
          "label:parsers label:machines", f"{CPP_SOURCES} tests/fuzz/*", preset="asan-quick",
          # Clang checks the lock annotations of all that it compiles, so it compiles the programs.
          targets="parser_tests machine_tests parley parley-server parley-client"),
    Suite("libraries", "the newest C++ libraries and the oldest Python packages that we support",
          "current_libraries oldest_table_packages pytorch.oldest_trainers",
          """cmake/httplib.cmake common/rpc/* modules/tables/sources/* packaging/conda/* proto/*
          python/pyproject.toml""",
          needs_servers=True),
    Suite("servers", "proxies, Prometheus, Slurm, databases, the R package and the manual's site",
          "label:servers",
          """common/http/* docs/site* mkdocs.yml modules/tables/sources/* packaging/prometheus/*
          r/* server/http/*""",
          needs_servers=True),
    Suite("flower", "Flower apps, with packages from PyPI",
          "pytorch.flower*", "common/bridge/* examples/python/flower_app/* python/*"),
    Suite("pytorch", "PyTorch, and all else that needs packages from PyPI",
          "label:pypi",
          """common/bridge/* docker/kubernetes* examples/python/* modules/onnx/* python/*
          tests/python/*"""),
    Suite("faults", "the unit tests' long cases, and 1,000 schedules of faults in secure sums",
          "*.more faults.every_secure_step",
          """client/gossip/* client/privacy/* common/privacy/* server/algorithms/* server/round/*
          tests/faults/* tests/rules/* tests/unit/gossip/* tests/unit/round_machine/*"""),
    Suite("large", "two minutes of random crashes, 64 peers, and a model of 1 GiB",
          "soak_test gossip_large_test gossip_many_test gossip_memory_test",
          # No test runs the benchmarks, but they must keep compiling.
          targets="all test_programs benches", by_hand=True),
    Suite("containers", "Docker Compose, with the programs of this build",
          "docker_test", "docker/*.yaml docker/config/* docker/entrypoint.sh docker/prepare.sh",
          by_hand=True),
    Suite("release", "the image and the packages, built from the source archive",
          "docker_build_test", "docker/Dockerfile packaging/build", by_hand=True),
    Suite("portable", "the packages for any Linux, on x86-64 and arm64",
          "portable_test", "packaging/conda/* packaging/arm64* packaging/bundle_conda.py",
          by_hand=True),
    Suite("analyzer", "clang's static analyzer on what has changed",
          "clang_analyzer", CPP_SOURCES, targets="all", needs_servers=True, by_hand=True),
    Suite("packages", "the wheel, the Debian package, the source archive and the C++ library",
          "label:package", "cmake/* examples/custom_* packaging/* pyproject.toml tests/package/*",
          needs_servers=True),
    Suite("pages", "the manual's commands, and the reports in a browser",
          "docs.* *_browser_test",
          """README.md common/report/* docs/* examples/* modules/*/report/* tests/browser/*
          tests/docs/*"""),
    Suite("python", "the Python package without PyTorch, and exported models",
          "python_test label:onnx", "common/bridge/* modules/onnx/* python/* tests/exported/*"),
    Suite("papers", "studies, and the diagnostics of Local-GD and of gossip",
          "label:papers", "modules/papers/* tools/sim/*"),
    Suite("statistics", "fits, descriptions, validations and boosted trees",
          "label:statistics label:trees uncertainty_test",
          "common/measures/* modules/statistics/* modules/trees/*"),
    Suite("tables", "reading and preparing the sites' tables",
          "label:tables", "common/data/* modules/tables/*"),
    Suite("hospital", "consortia: joining, certificates, roles, approvals, privacy and upkeep",
          """label:governance integration.access.* integration.audit.* integration.certs.*
          integration.chain.* integration.check.* integration.consortium* integration.epsilon.*
          integration.remembered_guards.* integration.renewal.* integration.roles.*
          integration.secure_sum.* integration.security_page.* integration.site*
          secure_conformance_test""",
          """client/privacy/* common/certs/* common/privacy/* modules/governance/*
          server/access/*"""),
    Suite("gossip", "decentralized runs between processes",
          """integration.direct.* integration.gossip* integration.machines.* integration.pairwise.*
          integration.peer_starts.* integration.rogue_peer.* relay_test""",
          "client/gossip/* common/topology/* server/rendezvous/* */*/*gossip*"),
    Suite("federated", "federated runs and queues, and what earlier releases have stored",
          "integration.* core.* label:memory combinations_test rogue_test",
          """server/aggregators/* server/algorithms/* server/round/* server/strategies/*
          tests/released/* tools/sim/*"""),
    Suite("threads", "the code without gRPC under ThreadSanitizer",
          "label:tsan", "common/base/*", preset="tsan", targets="tsan_tests", by_hand=True),
    Suite("core", "the framework built without any module",
          "label:quick core.*", "tests/core/* tools/modules/*",
          preset="core", targets="all", by_hand=True),
    Suite("fuzz", "each fuzzer for 45 seconds",
          "fuzzers", "tests/fuzz/*", preset="fuzz", targets="fuzzers", by_hand=True),
]}

# What a filter such as -R selects from if no suite is named. These tests install nothing.
SELECTION = Suite("selection", "", "")

# These suites check a property of the code, and do not replace the suite of its capability.
CROSS_CUTTING = frozenset({"analyzer", "libraries", "sanitizers", "threads"})
# A path here that no other suite names is shared by all runs, and selects the general suites.
SHARED_PATHS = "CMake* client/* common/* modules/* proto/* server/* tests/support/* tools/*"
GENERAL_SUITES = ["federated", "gossip", "hospital", "python"]

# A sanitizer's own memory would count, and the linters and PyTorch gain nothing from it.
NOT_SANITIZED = frozenset({"memory", "pypi", "style"})


def matches(names: list[str], patterns: str) -> bool:
    return any(fnmatch.filter(names, pattern) for pattern in patterns.split())


def has(suite: Suite, test: Test) -> bool:
    return matches([test.name, *(f"label:{label}" for label in test.labels)], suite.tests)


def suite_of(test: Test) -> Suite:
    """Returns the suite of a test of the release build."""
    for suite in SUITES.values():
        if suite.preset == "release" and has(suite, test):
            return suite
    raise LookupError(f"The test {test.name} is in no suite. Add it to tests/suites/table.py.")


def tests_of(suite: Suite, tests: list[Test], preset: str) -> list[Test]:
    """Returns the suite's tests among those of the preset's build."""
    if suite.preset != "release":
        return [test for test in tests if has(suite, test)]
    if preset != "release":
        tests = [test for test in tests if not test.labels & NOT_SANITIZED]
    if suite is SELECTION:
        return [test for test in tests if "pypi" not in test.labels
                and not suite_of(test).by_hand and not suite_of(test).needs_servers]
    return [test for test in tests if suite_of(test) is suite]


def selected_by(paths: list[str], tests: list[Test]) -> list[Suite]:
    """Returns the suites that the paths select, in the paths' order, and the broader ones last."""
    names, shared = [], False
    for path in paths:
        named = [suite_of(test).name for test in tests if path in test.files]
        named += [suite.name for suite in reversed(SUITES.values()) if matches([path], suite.paths)]
        names += named
        if CROSS_CUTTING.issuperset(named) and matches([path], SHARED_PATHS):
            shared = True
    if shared:
        names += GENERAL_SUITES
    names.sort(key=lambda name: name in CROSS_CUTTING)
    # Every landing runs these two anyway.
    return [SUITES[name] for name in dict.fromkeys(names) if name not in ("quick", "lint")]
