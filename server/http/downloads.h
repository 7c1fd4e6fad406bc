// The files that a run's page offers for download.
#ifndef PARLEY_SERVER_HTTP_DOWNLOADS_H_
#define PARLEY_SERVER_HTTP_DOWNLOADS_H_

#include <httplib.h>

#include <array>
#include <functional>
#include <string>

#include "absl/status/status.h"
#include "parley/v1/admin.pb.h"

namespace parley {

struct RunDownload {
  const char* name;  // The end of its path, after /run/NAME/.
  v1::RunFile file;
  const char* title;
};

inline constexpr std::array<RunDownload, 2> kRunDownloads = {{
    {"report.html", v1::RUN_FILE_REPORT, "report"},
    {"model.safetensors", v1::RUN_FILE_MODEL, "model"},
}};

// Returns a JSON array with the name and title of each file that the run in
// `folder` has, and whether the visitor may download it.
std::string DownloadsJson(const std::string& folder, bool may_read_models);

// Makes the file the response's attachment. The transfer is cut off as soon as
// `gate` fails. Fails like RunFileReader::Open.
absl::Status AttachRunFile(const std::string& folder, v1::RunFile file,
                           std::function<absl::Status()> gate,
                           httplib::Response& response);

}  // namespace parley

#endif  // PARLEY_SERVER_HTTP_DOWNLOADS_H_
