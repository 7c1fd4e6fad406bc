// The commands of statistics, as `parley --help` lists them.
#ifndef PARLEY_MODULES_STATISTICS_CLI_COMMANDS_H_
#define PARLEY_MODULES_STATISTICS_CLI_COMMANDS_H_

#include "tools/shared/command.h"

namespace parley {

int DescribeCommand(int argc, const char* const* argv);
// Returns whether the command line has --target, and no run file. `program` is
// the command that then hands over to ChooseCommand.
bool AsksForChoice(int argc, const char* const* argv);
int ChooseCommand(const char* program, int argc, const char* const* argv);
int FitCommand(int argc, const char* const* argv);
int SummaryCommand(int argc, const char* const* argv);
int ValidateCommand(int argc, const char* const* argv);

inline constexpr Command kStatisticsCommands[] = {
    {"describe", "Print Table 1 and survival curves of the sites' data.",
     DescribeCommand},
    {"fit", "Fit a regression or trees to the sites' data.", FitCommand},
    {"summary", "Print an exact fit's coefficients, intervals and p-values.",
     SummaryCommand},
    {"validate", "Validate a model's predictions at the sites.",
     ValidateCommand},
};

}  // namespace parley

#endif  // PARLEY_MODULES_STATISTICS_CLI_COMMANDS_H_
