// Quoting for commands that messages suggest.
#ifndef PARLEY_COMMON_BASE_SHELL_WORD_H_
#define PARLEY_COMMON_BASE_SHELL_WORD_H_

#include <string>

namespace parley {

// Returns `word`, quoted for a shell if necessary.
std::string ShellWord(const std::string& word);

}  // namespace parley

#endif  // PARLEY_COMMON_BASE_SHELL_WORD_H_
