# The descriptions of common/statistics. Their values are compared with those of
# pandas and lifelines in tests/integration/describe_test.py.
parley_test(description_test
  SOURCES description_test.cc
  LIBS parley_statistics parley_base)
