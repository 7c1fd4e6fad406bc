#include "modules/tables/sources/python_converter.h"

#include <cstdlib>
#include <filesystem>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "common/base/printable.h"
#include "common/wire/failure.h"
#include "modules/tables/csv/typed_csv.h"

namespace parley {
namespace {

constexpr char kTableScripts[] =
#include "table_scripts.inc"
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

absl::Status RunTableScript(const std::string& script,
                            const std::string& package, ChildCommand command,
                            ByteSink output) {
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
  command.folder = "/";
  command.words.insert(command.words.begin(),
                       {python, "-Wignore", "-c", kTableScripts, script});
  command.variables = {"PYTHONSAFEPATH=1", "PYTHONUTF8=1",
                       "OPENBLAS_NUM_THREADS=1", "RUST_BACKTRACE=0"};
  absl::Status status = RunChild(command, quote_texts).status();
  if (absl::IsNotFound(status)) {
    return WithCause(
        absl::FailedPreconditionError(absl::StrCat(
            "it needs Python with the package ", package, ", but there is no ",
            python, "; install both, or set PARLEY_PYTHON")),
        v1::Cause::NOT_INSTALLED);
  }
  // As in fail() of table_script.py, the exit code is that of the status.
  for (const auto code :
       {absl::StatusCode::kInvalidArgument,
        absl::StatusCode::kFailedPrecondition, absl::StatusCode::kOutOfRange,
        absl::StatusCode::kUnknown}) {
    absl::string_view message = status.message();
    if (absl::ConsumePrefix(
            &message, absl::StrCat(python, " exited with code ",
                                   static_cast<int>(code), ": parley: "))) {
      // The scripts use this code only for a package that they cannot import.
      const bool lacks_package = code == absl::StatusCode::kFailedPrecondition;
      return WithCause({code, message}, lacks_package ? v1::Cause::NOT_INSTALLED
                                                      : v1::Cause::OTHER);
    }
  }
  return status;
}

absl::Status ConvertWithPython(int file, const std::string& format,
                               const TableLocation& table,
                               const std::string& catalog, ByteSink output) {
  absl::Status status = RunTableScript(
      "convert_table",
      format == "parquet" ? "pyarrow"
      : format == "excel" ? "python-calamine"
                          : "pyreadstat",
      {.words = {absl::StrCat("/proc/self/fd/", file), format, table.name,
                 absl::StrCat(table.header_row), catalog, table.encoding},
       .time_limit = absl::Hours(1),
       .keep_fds = {file}},
      output);
  if (!absl::IsUnknown(status)) return status;
  // Rust aborts at the limit that convert_table.py sets.
  if (absl::StrContains(status.message(), "memory allocation")) {
    return absl::InvalidArgumentError(
        "a sheet is too large, probably because of a stray cell far from the "
        "table; press Ctrl+End to find it, and delete it");
  }
  return absl::InvalidArgumentError("its converter failed: " +
                                    QuoteValue(status.message()));
}

}  // namespace parley
