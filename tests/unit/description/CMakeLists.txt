# The descriptions of common/statistics. Their values are compared with those of
# pandas and R in modules/statistics/tests/describe_test.py and describe_reference_test.py.
parley_test(description_test
  SOURCES describer_test.cc description_test.cc pooled_rows_test.cc validation_test.cc
  LIBS parley_statistics parley_base)
