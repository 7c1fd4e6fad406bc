# The distributions and intervals of common/statistics. The tables made of them
# are tested in tests/integration/{summary,cross_site}_test.py.
parley_test(intervals_test
  SOURCES intervals_test.cc mean_interval_test.cc
  LIBS parley_statistics parley_analysis parley_test_support)
