#ifndef PARLEY_TESTS_SUPPORT_WARNING_TEXTS_H_
#define PARLEY_TESTS_SUPPORT_WARNING_TEXTS_H_

#include <string>
#include <vector>

#include "common/base/warning.h"

namespace parley {

inline std::vector<std::string> TextsOf(const Warnings& warnings) {
  std::vector<std::string> texts;
  for (const Warning& warning : warnings) texts.push_back(warning.text);
  return texts;
}

}  // namespace parley

#endif  // PARLEY_TESTS_SUPPORT_WARNING_TEXTS_H_
