#include "modules/tables/prepare/level_order.h"

#include <utf8proc.h>

#include <algorithm>
#include <array>
#include <iterator>
#include <tuple>

#include "absl/strings/string_view.h"
#include "common/data/parse_number.h"

namespace parley {
namespace {

// The weights of the letters, accents and cases, as in the Unicode Collation
// Algorithm (UTS #10). Letters outside ASCII go by their code points.
std::array<std::vector<int>, 3> CollationKey(absl::string_view text) {
  constexpr absl::string_view kSigns =
      "\t _-,;:!?.'\"()[]{}@*/\\&#%`^+<=>|~$";  // In CLDR's root order.
  constexpr auto kOptions =
      static_cast<utf8proc_option_t>(UTF8PROC_DECOMPOSE | UTF8PROC_CASEFOLD);
  std::array<std::vector<int>, 3> key;
  while (!text.empty()) {
    utf8proc_int32_t character = '?';
    const utf8proc_ssize_t size =
        utf8proc_iterate(reinterpret_cast<const utf8proc_uint8_t*>(text.data()),
                         std::ssize(text), &character);
    text.remove_prefix(std::max<utf8proc_ssize_t>(size, 1));
    if (size < 0) character = '?';
    key[2].push_back(utf8proc_isupper(character));
    std::array<utf8proc_int32_t, 8> parts = {};
    const utf8proc_ssize_t count = utf8proc_decompose_char(
        character, parts.data(), parts.size(), kOptions, nullptr);
    for (int i = 0; i < std::min(count, std::ssize(parts)); ++i) {
      const int part = parts[i];
      const utf8proc_category_t category = utf8proc_category(part);
      key[1].push_back(category == UTF8PROC_CATEGORY_MN ? part : 0);
      if (category == UTF8PROC_CATEGORY_MN) continue;
      if (category <= UTF8PROC_CATEGORY_NO) {  // A letter or a digit.
        key[0].push_back(0x200000 + part);
      } else if (part < 128) {
        key[0].push_back(
            static_cast<int>(kSigns.find(static_cast<char>(part))));
      } else {
        key[0].push_back(part);
      }
    }
  }
  return key;
}

}  // namespace

void SortLevels(std::vector<std::string>& levels, bool are_texts) {
  double value = 0;
  const bool numbers =
      !are_texts && std::ranges::all_of(levels, [&value](const auto& level) {
        return ParseNumber(level, value) == nullptr;
      });
  std::ranges::sort(levels, {}, [numbers](const std::string& level) {
    double x = 0;
    if (numbers) ParseNumber(level, x);
    return std::tuple(x, CollationKey(level), level);
  });
}

}  // namespace parley
