// The subcommands of `parley` that the module papers adds.
#ifndef PARLEY_MODULES_PAPERS_CLI_COMMANDS_H_
#define PARLEY_MODULES_PAPERS_CLI_COMMANDS_H_

namespace parley {

int CompareCommand(int argc, const char* const* argv);
int CrossSiteCommand(int argc, const char* const* argv);
int DecentralizationCommand(int argc, const char* const* argv);
int ImplicitBiasCommand(int argc, const char* const* argv);

}  // namespace parley

#endif  // PARLEY_MODULES_PAPERS_CLI_COMMANDS_H_
