# The algorithms, as pure round programs.
add_library(parley_server_algorithms STATIC
  attendance.cc
  client_states.cc
  cohort_selector.cc
  evaluation.cc
  fed_buff.cc
  messages.cc
  next_values.cc
  privacy_budget.cc
  private_rounds.cc
  programs.cc
  scaffold.cc
  secure/follow_up_sums.cc
  secure/key_exchange.cc
  secure/masked_answers.cc
  secure/opening.cc
  secure/secure_program.cc
  secure/secure_sum.cc
  sums/inquiry.cc
  sums/roll_call.cc
  sums/sum_program.cc
  sums/sum_series.cc
  training.cc
)
target_link_libraries(parley_server_algorithms PUBLIC
  parley_server_aggregators parley_server_round_machine)
target_precompile_headers(parley_server_algorithms REUSE_FROM parley_precompiled_messages)
