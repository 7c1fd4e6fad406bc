#include "common/data/images/picture_orientation.h"

#include <zlib.h>

#include <algorithm>
#include <cstdint>
#include <optional>
#include <utility>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/match.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"

namespace parley {
namespace {

// Returns 0 if the number does not lie within `bytes`.
uint64_t NumberAt(absl::string_view bytes, uint64_t at, int size,
                  bool big_endian) {
  uint64_t value = 0;
  if (at + size > bytes.size()) return value;
  for (int i = 0; i < size; ++i) {
    value = value << 8 |
            static_cast<uint8_t>(bytes[at + (big_endian ? i : size - 1 - i)]);
  }
  return value;
}

// Returns the Orientation tag of the first TIFF directory, if there is one.
std::optional<uint64_t> ExifOrientation(absl::string_view tiff) {
  while (absl::ConsumePrefix(&tiff, {"Exif\0\0", 6})) {
  }
  const bool big_endian = absl::StartsWith(tiff, "MM");
  if (!big_endian && !absl::StartsWith(tiff, "II")) return std::nullopt;
  const auto number = [&](uint64_t at, int size) {
    return NumberAt(tiff, at, size, big_endian);
  };
  constexpr uint64_t kOrientationTag = 0x0112, kEntryBytes = 12;
  constexpr uint64_t kLongType = 4, kSignedLongType = 9;
  const uint64_t directory = number(4, 4);
  const uint64_t entries = number(directory, 2);
  for (uint64_t i = 0; i < entries; ++i) {
    const uint64_t entry = directory + 2 + i * kEntryBytes;
    if (number(entry, 2) != kOrientationTag) continue;
    const uint64_t type = number(entry + 2, 2);
    return number(entry + 8,
                  type == kLongType || type == kSignedLongType ? 4 : 2);
  }
  return std::nullopt;
}

// It is an attribute, tiff:Orientation="6", or an element.
uint64_t XmpOrientation(absl::string_view xmp) {
  constexpr absl::string_view kName = "tiff:Orientation";
  for (size_t at; (at = xmp.find(kName)) != xmp.npos;) {
    xmp.remove_prefix(at + kName.size());
    if ((absl::ConsumePrefix(&xmp, "=\"") || absl::ConsumePrefix(&xmp, ">")) &&
        !xmp.empty() && absl::ascii_isdigit(xmp[0])) {
      return xmp[0] - '0';
    }
  }
  return 1;
}

// A text chunk after its keyword. An empty one has no text.
struct PngText {
  absl::string_view type, data;

  std::string Unpack() const {
    if (type == "tEXt") return std::string(data);
    if (data.size() < 2) return "";
    absl::string_view text = data.substr(1);  // After the compression method.
    if (type == "iTXt") {
      // After a flag for compression too, the language and the translated name.
      const std::vector<absl::string_view> parts =
          absl::StrSplit(data.substr(2), absl::MaxSplits('\0', 2));
      text = parts.size() == 3 ? parts[2] : "";
      if (data[0] == 0) return std::string(text);
    }
    // Text may unpack to any size. Pillow has the same limit.
    uLongf size = 1 << 20;
    std::string unpacked(size, '\0');
    const int result =
        uncompress(reinterpret_cast<Bytef*>(unpacked.data()), &size,
                   reinterpret_cast<const Bytef*>(text.data()), text.size());
    unpacked.resize(result == Z_OK ? size : 0);
    return unpacked;
  }
};

// ImageMagick writes three lines of header, and then lines of hex digits.
std::string BytesOfRawProfile(absl::string_view text) {
  const std::vector<absl::string_view> parts =
      absl::StrSplit(text, absl::MaxSplits('\n', 3));
  std::string digits(parts.size() == 4 ? parts[3] : "");
  std::erase_if(digits, absl::ascii_isspace);
  return std::ranges::all_of(digits, absl::ascii_isxdigit)
             ? absl::HexStringToBytes(digits)
             : "";
}

}  // namespace

PictureMetadata FindPngMetadata(absl::string_view file) {
  // Of several chunks of one kind, the last one counts.
  std::optional<absl::string_view> exif;
  PngText raw_profile, xmp;
  // A chunk has four bytes each of length and type, the data, and a checksum.
  for (uint64_t at = 8; at + 8 <= file.size();) {
    const absl::string_view type = file.substr(at + 4, 4);
    const absl::string_view data =
        file.substr(at + 8, NumberAt(file, at, 4, /*big_endian=*/true));
    at += data.size() + 12;
    if (type == "IEND") break;
    if (type == "eXIf") exif = data;
    if (type != "tEXt" && type != "zTXt" && type != "iTXt") continue;
    const std::pair<absl::string_view, absl::string_view> parts =
        absl::StrSplit(data, absl::MaxSplits('\0', 1));
    const auto& [keyword, rest] = parts;
    if (keyword == "exif" && type == "tEXt") exif = rest;
    if (keyword == "Raw profile type exif") raw_profile = {type, rest};
    if (keyword == "XML:com.adobe.xmp") xmp = {type, rest};
  }
  return {exif ? std::string(*exif) : BytesOfRawProfile(raw_profile.Unpack()),
          xmp.Unpack()};
}

int OrientationOf(const PictureMetadata& metadata) {
  const uint64_t value =
      ExifOrientation(metadata.exif).value_or(XmpOrientation(metadata.xmp));
  return value >= 1 && value <= 8 ? static_cast<int>(value) : 1;
}

}  // namespace parley
