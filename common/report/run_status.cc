#include "common/report/run_status.h"

#include <google/protobuf/util/json_util.h>

namespace parley {

std::string StatusLine(const google::protobuf::Message& status) {
  google::protobuf::util::JsonPrintOptions options;
  options.preserve_proto_field_names = true;
#if GOOGLE_PROTOBUF_VERSION >= 5026000
  options.always_print_fields_with_no_presence = true;
#else
  options.always_print_primitive_fields = true;
#endif
  std::string line;
  // No message of ours can fail.
  (void)google::protobuf::util::MessageToJsonString(status, &line, options);
  return line;
}

void SetEvaluation(const EvaluationReport& found, v1::RunStatus* status) {
  if (found.loss) status->set_loss(*found.loss);
  if (found.accuracy) status->set_accuracy(*found.accuracy);
  for (const auto& [name, value] : found.measures) {
    (*status->mutable_measures())[name] = value;
  }
}

bool HasEnded(v1::RunState state) {
  return state == v1::FINISHED || state == v1::STOPPED || state == v1::FAILED;
}

}  // namespace parley
