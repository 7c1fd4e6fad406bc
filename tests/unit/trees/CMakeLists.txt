parley_test(trees_test SOURCES trees_test.cc LIBS parley_trees parley_test_support)
