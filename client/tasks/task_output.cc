#include "client/tasks/task_output.h"

#include <utility>

#include "common/wire/coded_payload.h"
#include "common/wire/payload_source.h"
#include "common/wire/protocol.h"
#include "common/wire/spec.h"

namespace parley {

void DescribePayloads(const ParameterSpec& spec, v1::Encoding encoding,
                      TaskOutput& output) {
  for (const NamedPayload& sent : output.payloads) {
    v1::Payload& payload = *output.answer.add_payloads();
    payload = PayloadFor(sent.name, spec, encoding);
    if (payload.spec().ByteSizeLong() > kMaxSpecBytes) payload.clear_spec();
    payload.set_masked(output.masked);
    if (output.coded) MarkCoded(output.coded->size(), payload);
  }
}

absl::StatusOr<std::unique_ptr<ChunkSource>> UploadSource(
    const TaskOutput& output, v1::Encoding encoding, int64_t elements,
    uint64_t offset) {
  if (output.coded) {
    return CodedSource::Create({output.coded, *output.coded}, offset);
  }
  std::vector<PayloadView> views;
  views.reserve(output.payloads.size());
  for (const auto& [name, values] : output.payloads) {
    views.push_back({values.dtype(), encoding, elements, values.data()});
  }
  return PayloadSource::Create(std::move(views), offset);
}

}  // namespace parley
