#include "common/data/input/file_kind.h"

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
    {"\x50\x2A\x4D\x18", "zstd"},  // pzstd begins with a skippable frame.
    {"\x04\x22\x4D\x18", "lz4"},
    {"LZIP\x01", "lzip"},
    {Bytes("\x5D\0\0\x80\0"), "xz"},  // .lzma with its default settings
    {"\x1F\x9D", "gzip"},             // .Z, which zlib does not read
};

constexpr size_t kTarMark = 257;

constexpr TableFormat kExcel = {"excel", "Excel", true},
                      kStata = {"dta", "Stata"}, kSpss = {"sav", "SPSS"},
                      kSpssPortable = {"por", "SPSS"};
constexpr struct {
  absl::string_view begin;
  TableFormat format;
} kTableFormats[] = {
    {"PAR1", {"parquet", "Parquet"}},
    {Bytes("SQLite format 3\0"), {"sqlite", "SQLite", true}},
    {"\xD0\xCF\x11\xE0\xA1\xB1\x1A\xE1", kExcel},
    {"<stata_dta>", kStata},
    {"$FL2", kSpss},
    {"$FL3", kSpss},
    {Bytes("\0\0\0\0\0\0\0\0\0\0\0\0\xC2\xEA\x81\x60"), {"sas7bdat", "SAS"}},
    {"HEADER RECORD*******LIB", {"xport", "SAS"}},
};

constexpr char kNumpy[] =
    "cannot read a NumPy file in this data format; convert it to CSV with "
    "pandas.DataFrame(numpy.load(FILE)).add_prefix(\"x\").to_csv(NAME, "
    "index=False), or read an .npz file as `arrays`";
constexpr char kR[] =
    "cannot read an R data file; load it with readRDS(FILE) or load(FILE), and "
    "convert it with write.csv(data, NAME, row.names=FALSE)";
constexpr char kPickle[] =
    "cannot read a Python pickle; save a pandas table with to_csv(NAME, "
    "index=False), or for CIFAR-10, download the binary version";

constexpr Kind kKinds[] = {
    {Bytes("ARROW1\0\0"),
     "cannot read an Arrow or Feather file; convert it with pandas' "
     "read_feather(FILE).to_csv(NAME, index=False)"},
    {"\x93NUMPY", kNumpy},
    {"\x80\x02", kPickle},
    {"\x80\x03", kPickle},
    {"\x80\x04\x95", kPickle},
    {"\x80\x05\x95", kPickle},
    {"\x89HDF\r\n\x1A\n", "cannot read an HDF5 file; export the table as CSV"},
    {"MATLAB 5.0 MAT-file",
     "cannot read a MATLAB file; convert it to CSV with writematrix"},
    {Bytes("X\n\0\0\0"), kR},
    {"RDX2\n", kR},
    {"RDX3\n", kR},
    {"RDA2\n", kR},
    {"RDA3\n", kR},
    {"7z\xBC\xAF\x27\x1C",
     "cannot read a 7-Zip archive; extract it with `7z x FILE`"},
    {"Rar!\x1A\x07",
     "cannot read a RAR archive; extract it with `unrar x FILE`"},
    {"%PDF-", "cannot read a PDF; export the table as CSV"},
};

// Up to Stata 12, a file begins with its format's number, the byte order and 1.
bool IsOldStata(absl::string_view bytes) {
  return bytes.size() > 3 && bytes[0] >= 102 && bytes[0] <= 115 &&
         (bytes[1] == 1 || bytes[1] == 2) && bytes[2] == 1;
}

bool IsZippedWorkbook(absl::string_view bytes) {
  if (!absl::StartsWith(bytes, "PK\x03\x04")) return false;
  for (const char* part : {"[Content_Types].xml", "xl/", "docProps/", "_rels/",
                           "opendocument.spreadsheet"}) {
    if (absl::StrContains(bytes, part)) return true;
  }
  return false;
}

std::string WhatIsZip(absl::string_view bytes) {
  if (absl::StrContains(bytes, ".npy")) return kNumpy;
  return "cannot read a zip archive; extract it with `unzip FILE`";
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

const TableFormat* TableFormatOf(absl::string_view bytes) {
  for (const auto& [begin, format] : kTableFormats) {
    if (absl::StartsWith(bytes, begin)) return &format;
  }
  if (IsZippedWorkbook(bytes)) return &kExcel;
  if (IsOldStata(bytes)) return &kStata;
  return absl::StrContains(bytes.substr(0, 80), "SPSS PORT FILE")
             ? &kSpssPortable
             : nullptr;
}

std::string WhyNotRead(absl::string_view bytes) {
  if (const TableFormat* format = TableFormatOf(bytes)) {
    return absl::StrCat(format->name,
                        " files must be decompressed, and read as table:FILE "
                        "or as a run file's csv");
  }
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
