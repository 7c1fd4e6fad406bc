#include "common/data/file_kind.h"

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"

namespace parley {
namespace {

// All of a literal, zeros too.
template <size_t N>
constexpr absl::string_view Bytes(const char (&literal)[N]) {
  return absl::string_view(literal, N - 1);
}

struct Kind {
  absl::string_view begin;
  const char* what;
};

// `program -dc FILE` writes what is in these.
constexpr struct {
  absl::string_view begin;
  const char* program;
} kPacked[] = {
    {"\x28\xB5\x2F\xFD", "zstd"},
    {Bytes("\xFD"
           "7zXZ\0"),
     "xz"},
    {"BZh", "bzip2"},
};

constexpr size_t kTarMark = 257;

constexpr char kExcel[] =
    "cannot read an Excel workbook; save the sheet as CSV UTF-8, or replace "
    "the path with <(duckdb -csv -c \"select * from read_xlsx('FILE')\")";
constexpr char kNumpy[] =
    "cannot read a NumPy file in this data format; convert it to CSV with "
    "numpy.savetxt(NAME, array, delimiter=\",\") and set header: false";
constexpr char kR[] =
    "cannot read an R data file; convert it with write.csv(data, NAME, "
    "row.names=FALSE)";
constexpr char kPickle[] =
    "cannot read a Python pickle; save a pandas table with to_csv(NAME, "
    "index=False), or for CIFAR-10, download the binary version";

constexpr Kind kKinds[] = {
    {"PAR1",
     "cannot read a Parquet file; replace the path with <(duckdb -csv -c "
     "\"select * from 'FILE'\"), or convert it with pandas' to_csv(NAME, "
     "index=False)"},
    {Bytes("ARROW1\0\0"),
     "cannot read an Arrow or Feather file; convert it with pandas' "
     "to_csv(NAME, index=False)"},
    {Bytes("SQLite format 3\0"),
     "cannot read an SQLite database; replace the path with <(sqlite3 -csv "
     "-header FILE \"select * from TABLE\")"},
    {"\x93NUMPY", kNumpy},
    {"\x80\x02", kPickle},
    {"\x80\x03", kPickle},
    {"\x80\x04\x95", kPickle},
    {"\x80\x05\x95", kPickle},
    {"\xD0\xCF\x11\xE0\xA1\xB1\x1A\xE1", kExcel},
    {"\x89HDF\r\n\x1A\n", "cannot read an HDF5 file; export the table as CSV"},
    {"MATLAB 5.0 MAT-file",
     "cannot read a MATLAB file; convert it to CSV with writematrix"},
    {Bytes("X\n\0\0\0"), kR},
    {"RDX2\n", kR},
    {"RDX3\n", kR},
    {"%PDF-", "cannot read a PDF; export the table as CSV"},
};

std::string WhatIsZip(absl::string_view bytes) {
  if (absl::StrContains(bytes, "[Content_Types].xml") ||
      absl::StrContains(bytes, "xl/") ||
      absl::StrContains(bytes, "opendocument.spreadsheet")) {
    return kExcel;
  }
  if (absl::StrContains(bytes, ".npy")) return kNumpy;
  return "cannot read a zip archive; extract it, or replace the path with "
         "<(unzip -p FILE)";
}

}  // namespace

const char* PackedWith(absl::string_view bytes) {
  for (const auto& [begin, program] : kPacked) {
    if (!absl::StartsWith(bytes, begin)) continue;
    // Text may begin with BZh; a block's number follows, and π.
    if (begin == "BZh" &&
        !(bytes.size() > 4 && absl::StartsWith(bytes.substr(4), "1AY&SY"))) {
      continue;
    }
    return program;
  }
  return nullptr;
}

std::string WhyNotRead(absl::string_view bytes) {
  if (absl::StartsWith(bytes, "PK\x03\x04")) return WhatIsZip(bytes);
  for (const Kind& kind : kKinds) {
    if (absl::StartsWith(bytes, kind.begin)) return kind.what;
  }
  // A tar archive has this behind its first file's name, and zeros before it.
  if (bytes.size() > kTarMark && bytes[kTarMark - 1] == '\0' &&
      absl::StartsWith(bytes.substr(kTarMark), "ustar")) {
    return absl::StartsWith(bytes, "cifar-10-batches-py")
               ? "cannot read CIFAR-10's Python version; download the binary "
                 "version, cifar-10-binary.tar.gz, and extract it with `tar xf`"
               : "cannot read a tar archive; extract it with `tar xf FILE`";
  }
  return "";
}

}  // namespace parley
