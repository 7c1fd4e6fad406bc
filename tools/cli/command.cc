#include "tools/cli/command.h"

#include <cstdio>
#include <cstring>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "common/base/flags.h"
#include "common/base/nearest.h"
#include "modules/governance/cli/commands.h"
#include "modules/statistics/cli/commands.h"
#include "modules/tables/cli/commands.h"
#include "tools/cli/local/hosted_clients.h"

namespace parley {
namespace {

// A section of a help page. The man pages, the completion and docs/commands.md
// recognize it by the word "commands" at the end of its heading.
struct CommandGroup {
  const char* heading;
  absl::Span<const Command> commands;
};

constexpr Command kTrainingCommands[] = {
    {"demo", "Train on the bundled digits data set.", DemoCommand},
    {"run", "Train with a coordinator and its clients on this machine.",
     RunWithTablesCommand},
    {"simulate", "Simulate a run in one process, in virtual time.",
     SimulateCommand},
    {"explain", "Print a run file with all defaults and its estimated costs.",
     ExplainCommand},
    {"data", "Summarize CSV files and suggest a run file for them.",
     DataCommand},
};

constexpr Command kConsortiumCommands[] = {
    {"serve", "Set up and run a secure coordinator in one folder.",
     ServeCommand},
    {"invite", "Print a line with which a site or an analyst joins.",
     InviteCommand},
    {"join", "Join a coordinator, or restart a site that has joined.",
     JoinCommand},
    {"pin", "Pin the other sites' keys for secure sums.", PinCommand},
    {"members", "List the members, invitations and expiry dates.",
     MembersCommand},
    {"backup", "Back up a coordinator's folder while it runs.", BackupCommand},
    {"restore", "Restore a coordinator's folder from a backup.",
     RestoreCommand},
};

constexpr Command kRunCommands[] = {
    {"submit", "Submit a run file to a coordinator's queue.", SubmitCommand},
    {"ls", "List the runs in a folder or on a coordinator.", LsCommand},
    {"sites", "List a coordinator's sites and their states.", SitesCommand},
    {"watch", "Show a run's progress until it ends.", WatchCommand},
    {"logs", "Print a run's log or metrics.", LogsCommand},
    {"stop", "Stop a run and keep its latest model.", StopCommand},
    {"rm", "Delete runs that have ended.", RmCommand},
};

constexpr Command kResultCommands[] = {
    {"predict", "Write a model's prediction for each row of a file.",
     PredictCommand},
    {"evaluate", "Evaluate a model on labelled data.", EvaluateCommand},
    {"model", "Inspect, export, import and average models.", ModelCommand},
    {"report", "Write an HTML report or TensorBoard events for runs.",
     ReportCommand},
};

constexpr Command kSecurityCommands[] = {
    {"certs", "Manage certificates for mutual TLS.", CertsCommand},
    {"approve", "Review and approve the runs that a site holds.",
     ApproveCommand},
    {"record", "Print the record of what has left a site.", RecordCommand},
    {"privacy", "Account for differential privacy.", PrivacyCommand},
};

constexpr Command kResearchCommands[] = {
    {"study", "Test a paper's claims, or compare the sites' own models.",
     StudyCommand},
    {"replay", "Repeat a recorded run and verify that the models match.",
     ReplayCommand},
    {"topology", "Analyze and draw a gossip topology.", TopologyCommand},
};

constexpr Command kOtherCommands[] = {
    {"version", "Print the version.", VersionCommand},
};

constexpr CommandGroup kCommandGroups[] = {
    {"Training commands", kTrainingCommands},
    {"Statistics commands", kStatisticsCommands},
    {"Consortium commands", kConsortiumCommands},
    {"Run management commands", kRunCommands},
    {"Model and report commands", kResultCommands},
    {"Security and privacy commands", kSecurityCommands},
    {"Research commands", kResearchCommands},
    {"Other commands", kOtherCommands},
};

constexpr char kAbout[] =
    "Trains one model across many machines without moving their data.\n";

constexpr char kNotes[] =
    "Run `parley COMMAND --help` for details on a command.\n"
    "\n"
    "Examples:\n"
    "  $ parley demo\n"
    "  $ parley run examples/fashion_fedavg.textproto\n"
    "  $ parley run examples/fashion_fedavg.textproto --set stop.rounds=5\n"
    "  $ parley ls\n"
    "  $ parley model export runs/fashion_fedavg-1 model.npz\n"
    "\n"
    "Exit codes:\n"
    "  0  success\n"
    "  1  failure\n"
    "  2  invalid command line or run file\n"
    "  3  the run was stopped early\n";

std::vector<Command> CommandsIn(absl::Span<const CommandGroup> groups) {
  std::vector<Command> commands;
  for (const CommandGroup& group : groups) {
    commands.insert(commands.end(), group.commands.begin(),
                    group.commands.end());
  }
  return commands;
}

int DispatchGroups(const char* program, absl::Span<const CommandGroup> groups,
                   const char* about, const char* notes, int argc,
                   const char* const* argv) {
  const std::vector<Command> commands = CommandsIn(groups);
  const std::string name = argc > 1 ? argv[1] : "";
  std::vector<std::string> names;
  for (const Command& command : commands) {
    if (name == command.name) return command.run(argc - 1, argv + 1);
    names.push_back(command.name);
  }
  if (name == "--version") return VersionCommand(argc - 1, argv + 1);
  const bool asked = name == "help" || name == "--help" || name == "-h";
  if (!asked && !name.empty()) {
    const std::string nearest = Nearest(name, names);
    absl::FPrintF(
        stderr, "%s: unknown command \"%s\"%s\nSee %s --help.\n", program, name,
        nearest.empty() ? "" : absl::StrCat("; did you mean ", nearest, "?"),
        program);
    return kExitUsage;
  }
  size_t width = 0;
  for (const Command& command : commands) {
    width = std::max(width, std::strlen(command.name));
  }
  std::string page =
      absl::StrCat("Usage: ", program, " COMMAND [arguments]\n\n", about);
  for (const CommandGroup& group : groups) {
    absl::StrAppend(&page, "\n", group.heading, ":\n");
    for (const Command& command : group.commands) {
      absl::StrAppendFormat(&page, "  %-*s  %s\n", static_cast<int>(width),
                            command.name, command.summary);
    }
  }
  absl::StrAppend(&page, "\n", notes);
  std::fputs(page.c_str(), asked ? stdout : stderr);
  return asked ? kExitOk : kExitUsage;
}

}  // namespace

absl::Span<const Command> Commands() {
  static const auto* const commands =
      new std::vector<Command>(CommandsIn(kCommandGroups));
  return *commands;
}

int Main(int argc, const char* const* argv) {
  if (argc > 2 && absl::string_view(argv[1]) == kLocalClientsFlag)
    return LocalClientsCommand(argc - 2, argv + 2);
  return DispatchGroups("parley", kCommandGroups, kAbout, kNotes, argc, argv);
}

int Dispatch(const char* program, absl::Span<const Command> commands,
             const char* about, const char* notes, int argc,
             const char* const* argv) {
  return DispatchGroups(program, {{"Commands", commands}}, about, notes, argc,
                        argv);
}

}  // namespace parley
