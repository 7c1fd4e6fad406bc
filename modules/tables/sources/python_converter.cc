#include "modules/tables/sources/python_converter.h"

#include <cstdlib>
#include <filesystem>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "common/base/printable.h"
#include "modules/tables/csv/typed_csv.h"

namespace parley {
namespace {

constexpr char kConvertTableScript[] =
#include "convert_table.inc"
    ;

std::string ConverterPython() {
  std::error_code ignored;
  const char* const chosen = std::getenv("PARLEY_PYTHON");
  if (chosen != nullptr && *chosen != '\0') {
    if (!absl::StrContains(chosen, '/')) return chosen;
    return std::filesystem::absolute(chosen, ignored);
  }
  // A wheel's programs are below PREFIX/lib/pythonX.Y/site-packages.
  const std::string self =
      std::filesystem::read_symlink("/proc/self/exe", ignored);
  if (const size_t end = self.rfind("/site-packages/"); end != self.npos) {
    const std::filesystem::path library = self.substr(0, end);
    const auto own =
        library.parent_path().parent_path() / "bin" / library.filename();
    if (std::filesystem::exists(own, ignored)) return own;
  }
  return "python3";
}

}  // namespace

absl::Status ConvertWithPython(int file, const std::string& format,
                               const std::string& table,
                               const std::string& catalog, ByteSink output) {
  bool in_text = false;
  std::string text;
  const auto quote_texts = [&](absl::string_view bytes) {
    std::string csv;
    while (true) {
      const size_t end = bytes.find('\0');
      absl::StrAppend(in_text ? &text : &csv, bytes.substr(0, end));
      if (end == bytes.npos) return output(csv);
      if (in_text) AppendCsvText(std::exchange(text, ""), csv);
      in_text = !in_text;
      bytes.remove_prefix(end + 1);
    }
  };
  const std::string python = ConverterPython();
  // Python imports from its working folder, so that must not be the data's.
  absl::Status status =
      RunChild({.words = {python, "-Wignore", "-c", kConvertTableScript, format,
                          table, catalog},
                .folder = "/",
                .variables = {"PYTHONSAFEPATH=1", "PYTHONUTF8=1",
                              "OPENBLAS_NUM_THREADS=1"},
                .input = file,
                .time_limit = absl::Hours(1)},
               quote_texts)
          .status();
  if (absl::IsNotFound(status)) {
    return absl::FailedPreconditionError(absl::StrCat(
        "it needs Python with the package ",
        format == "parquet" ? "pyarrow"
        : format == "excel" ? "python-calamine"
                            : "pyreadstat",
        ", but there is no ", python, "; install both, or set PARLEY_PYTHON"));
  }
  if (!absl::IsUnknown(status)) return status;
  constexpr absl::string_view kOwnError = "exited with code 1: parley: ";
  const size_t own = status.message().find(kOwnError);
  return absl::InvalidArgumentError(
      own == std::string::npos
          ? "its converter failed: " + QuoteValue(status.message())
          : std::string(status.message().substr(own + kOwnError.size())));
}

}  // namespace parley
