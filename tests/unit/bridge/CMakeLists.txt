parley_test(bridge_test TSAN PARSERS SOURCES app_process_test.cc bridge_test.cc LIBS parley_bridge)
