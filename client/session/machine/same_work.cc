#include "client/session/machine/same_work.h"

#include <utility>

#include "google/protobuf/util/message_differencer.h"

namespace parley {

v1::Task WorkOf(const v1::Task& task) {
  v1::Task work;
  *work.mutable_task() = task.task();
  work.mutable_task()->clear_term();
  work.mutable_task()->clear_attempt();
  work.set_kind(task.kind());
  work.set_model_version(task.model_version());
  work.set_model_hash(task.model_hash());
  // It does not matter whether the model travels whole or coded.
  for (v1::Payload payload : task.payloads()) {
    payload.clear_spec();
    payload.clear_bytes();
    payload.clear_coded();
    payload.clear_base_version();
    *work.add_payloads() = std::move(payload);
  }
  *work.mutable_values() = task.values();
  work.set_state_round(task.state_round());
  work.set_update_encoding(task.update_encoding());
  *work.mutable_secure() = task.secure();
  work.set_question(task.question());
  return work;
}

bool IsSameWork(const v1::Task& a, const v1::Task& b, bool same_term) {
  return (same_term || a.model_hash() != 0) &&
         google::protobuf::util::MessageDifferencer::Equals(a, b);
}

}  // namespace parley
