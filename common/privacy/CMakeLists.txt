# Keys, shares, masks, noise and the accountant: no I/O, threads or clock.
add_library(parley_privacy STATIC
  accountant.cc
  crypto.cc
  discrete_gaussian.cc
  loss_distribution.cc
  noise.cc
  fixed_point.cc
  masks.cc
  measures_tally.cc
  packed_numbers.cc
  shamir.cc
  sum_graph.cc
  sum_member.cc
  tally.cc
)
target_link_libraries(parley_privacy
  PUBLIC parley_base parley_measures parley_model parley_proto OpenSSL::Crypto)
target_precompile_headers(parley_privacy REUSE_FROM parley_precompiled_messages)
