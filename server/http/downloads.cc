#include "server/http/downloads.h"

#include <memory>
#include <utility>

#include "common/base/json.h"
#include "common/base/status_macros.h"
#include "server/host/run_file_reader.h"

namespace parley {

std::string DownloadsJson(const std::string& folder, bool may_read_models) {
  Json list = Json::Array();
  for (const RunDownload& download : kRunDownloads) {
    // A damaged file is listed, so that its link shows the error.
    if (absl::IsNotFound(
            RunFileReader::Open(folder, download.file, 0).status())) {
      continue;
    }
    Json entry = Json::Object();
    entry.Set("name", download.name)
        .Set("title", download.title)
        .Set("allowed", may_read_models || download.file != v1::RUN_FILE_MODEL);
    list.Add(std::move(entry));
  }
  return list.ToString();
}

absl::Status AttachRunFile(const std::string& folder, v1::RunFile file,
                           std::function<absl::Status()> gate,
                           httplib::Response& response) {
  PARLEY_ASSIGN_OR_RETURN(const std::shared_ptr<RunFileReader> reader,
                          RunFileReader::Open(folder, file, 0));
  // A report's inline scripts must not run with this server's origin.
  response.set_header("Content-Disposition", "attachment");
  response.set_chunked_content_provider(
      "application/octet-stream",
      [reader, gate = std::move(gate)](size_t, httplib::DataSink& sink) {
        const absl::StatusOr<std::string> piece = reader->Next();
        if (!piece.ok() || !gate().ok()) return false;
        if (!piece->empty()) return sink.write(piece->data(), piece->size());
        sink.done();
        return true;
      });
  return absl::OkStatus();
}

}  // namespace parley
