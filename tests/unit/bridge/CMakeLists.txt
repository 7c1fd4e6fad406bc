parley_test(bridge_test TSAN SOURCES bridge_test.cc LIBS parley_bridge)
