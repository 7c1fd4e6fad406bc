parley_test(trees_test SOURCES histogram_test.cc trees_test.cc
  LIBS parley_trees parley_test_support)
