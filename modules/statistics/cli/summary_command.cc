#include <optional>
#include <string>

#include "common/base/flags.h"
#include "modules/statistics/cli/commands.h"
#include "modules/statistics/cli/fit_output.h"
#include "tools/shared/admin_target.h"
#include "tools/shared/command.h"

namespace parley {

int SummaryCommand(int argc, const char* const* argv) {
  FitOutput output;
  std::string run;
  Security security;
  Flags flags(
      {"parley summary", "RUN",
       "Prints the coefficients of an exact fit (local { newton {} }) in the\n"
       "columns' original units, with standard errors, odds, rate or hazard\n"
       "ratios, confidence intervals and p-values. It also says which outcome\n"
       "and rows the fit used. RUN is a run folder, its fit.json or\n"
       "report.html, the saved output of --json, or a coordinator's address\n"
       "or queue folder.\n",
       "In the table, the interval is that of the ratio, if there is one. In\n"
       "CSV and JSON, low and high belong to the coefficient, and ratio_low\n"
       "and ratio_high to the ratio. If the fit has tests or estimates by\n"
       "site, the CSV has lines for them too, and a column named analysis.\n"
       "\n"
       "Examples:\n"
       "  $ parley summary runs/heart-1\n"
       "  $ parley summary runs/heart-1 --level 0.99 --csv > odds.csv\n"
       "  $ parley summary localhost:7070 --run heart-2 --json\n"
       "\n"
       "Exit codes:\n"
       "  0  success\n"
       "  1  the run cannot be read or has no exact fit\n"
       "  2  invalid command line\n",
       0, 1});
  output.AddTo(flags);
  AddRunFlag(flags, &run);
  AddSecurityFlags(flags, &security);
  if (const std::optional<int> code = flags.ParseMain(argc, argv)) return *code;
  if (const absl::Status s = output.Check(); !s.ok()) {
    return flags.UsageError(s);
  }
  const auto source = TargetArgument(flags, security, "RUN");
  if (!source.ok()) return flags.UsageError(source.status());
  const auto fit = FindFit(*source, run);
  if (!fit.ok()) return Complain(fit.status());
  PrintFit(*fit, output);
  return kExitOk;
}

}  // namespace parley
