// An entry of a site's record, and the text of a request.
#include "modules/governance/client/site_record.h"

#include "common/base/json.h"
#include "common/base/log.h"
#include "modules/governance/client/request_text.h"
#include "tests/fuzz/target.h"

namespace parley {

PARLEY_FUZZ(site_record) {
  absl::StatusOr<RecordEntry> entry = ParseRecordEntry(input);
  // Here the input is the message alone, which needs no checksum.
  if (!entry.ok() && !entry.emplace().run.ParseFromString(std::string(input))) {
    return;
  }
  PARLEY_CHECK(Json::Parse(RecordRow(*entry).ToString()).ok());
  const std::string text = FormatRequest(DescribeRequest(entry->run.request()));
  PARLEY_CHECK(text.find('\x1b') == text.npos);
}

}  // namespace parley
