# The programs without modules, which every build has in core/.
parley_process_tests(core)
