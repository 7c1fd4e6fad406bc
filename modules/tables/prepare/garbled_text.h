// Recognizes text that a program has damaged by decoding it wrongly.
#ifndef PARLEY_MODULES_TABLES_PREPARE_GARBLED_TEXT_H_
#define PARLEY_MODULES_TABLES_PREPARE_GARBLED_TEXT_H_

#include <string>
#include <vector>

namespace parley {

// Returns the one of `words` that `text` is a garbled form of, or null. Letters
// outside ASCII are garbled if they have become ? or U+FFFD, or if their UTF-8
// was read as Windows-1252, as in MÃ¼ller. All arguments are UTF-8.
const std::string* FindUngarbled(const std::string& text,
                                 const std::vector<std::string>& words);

}  // namespace parley

#endif  // PARLEY_MODULES_TABLES_PREPARE_GARBLED_TEXT_H_
