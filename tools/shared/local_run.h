// A run on this machine: a coordinator and its clients as child processes.
#ifndef PARLEY_TOOLS_SHARED_LOCAL_RUN_H_
#define PARLEY_TOOLS_SHARED_LOCAL_RUN_H_

#include <atomic>
#include <cstdint>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "common/base/mutex.h"
#include "parley/v1/admin.pb.h"
#include "tools/shared/progress.h"
#include "tools/shared/supervisor.h"

namespace parley {

// Whether the run waits for nobody but clients of these names.
bool WaitsForLost(const v1::RunStatus& status,
                  const std::map<std::string, std::string>& lost);

// Starts parley-server, waits until it listens, starts the clients, shows how
// the run goes, and ends with all of them gone. A client that dies is told
// about with the end of its log, and started again a few times; what becomes of
// the run without it is the coordinator's to decide, but not to wait for it, as
// nobody else brings it back. Used once, on the main thread, before there are
// others.
class LocalRun {
 public:
  struct Options {
    std::string server;               // the coordinator's program
    std::vector<std::string> client;  // the client's, and words it is given
    bool parts = true;    // clients get part:I, I from 0; else I/N of N clients
    bool gossip = false;  // clients are peers; the first writes the model
    bool scripts = false;  // The clients are those of a run with `loop`.
    // If it is not empty, the name and the --data of each client.
    std::vector<std::pair<std::string, std::string>> sites;
    std::string run_file;
    std::vector<std::string> sets;  // field=value
    std::string folder;             // of the run; exists
    bool resume = false;            // goes on with the run that is there
    bool client_state = false;      // Gives each client a --state folder.
    bool save_personal = false;     // Has each client save its personal model.
    std::set<std::string> warned;   // Warnings that the user has already seen.
    int clients = 0;
    int port = 0;  // of the coordinator; 0: any free one
    // The run's name: says where it is shown live over HTTP, at a free port of
    // loopback. Empty: nowhere.
    std::string live_run;
    // How long a coordinator may take to end when it is told to, and clients
    // once it has ended.
    absl::Duration stop_grace = absl::Seconds(15);
    absl::Duration leave_grace = absl::Seconds(10);
    // How long the coordinator may go on once no client is left: when they had
    // all ended well, and when they had not.
    absl::Duration finish_grace = absl::Minutes(2);
    absl::Duration orphan_grace = absl::Seconds(5);
    // When a client that fails is told about and started again: not where the
    // run ends meanwhile, as that is why it left.
    absl::Duration tell_after = absl::Seconds(1);
    int restarts = 3;  // of each client
  };

  // `printer` is borrowed.
  LocalRun(Options options, ProgressPrinter* printer)
      : options_(std::move(options)), printer_(printer) {}

  // OK once the coordinator has exited by itself, or because it was told to;
  // its folder says how the run ended. InvalidArgument: the run asks for
  // clients of other names, and nothing was started. Internal: it could not be
  // started, died, or had to be killed; says why, with the end of its log.
  // Aborted: every client ended before the run did, or one without which it
  // does not go on.
  absl::Status Run();

 private:
  // The coordinator's address. Aborted: a signal came first.
  absl::StatusOr<std::string> StartServer();
  void TellLivePage();
  // Repeats what the coordinator has logged about data.train and data.test.
  void TellStartWarnings();
  // Those that the run asks for.
  absl::Status ChooseClients();
  absl::Status StartClients();
  absl::Status StartClient(size_t client);
  // Shows how the run goes, until it has ended or the coordinator is gone.
  void Follow();
  // Until the coordinator has exited; false where it had to be given up.
  bool Supervise(int* server_status);
  absl::Status AskToStop(const std::string& reason) const;
  void NoteClient(const Supervisor::Event& event);
  void TellOfLostClients(bool start_again);
  // For how long the run has waited for those that are lost for good, and for
  // nobody else.
  absl::Duration WaitedForLost();
  void WaitForClients();
  std::string NameOf(size_t client) const;
  std::string LogOf(const std::string& name) const;

  const Options options_;
  ProgressPrinter* const printer_;
  std::unique_ptr<Supervisor> children_;
  std::string address_;            // of the coordinator
  std::vector<int64_t> asked_;     // clients that take part
  std::vector<int> starts_;        // of each client
  std::vector<size_t> client_of_;  // by the children's numbers; the server's
                                   // stands for none
  std::atomic<bool> run_ended_ = false;  // says the coordinator
  std::atomic<bool> server_gone_ = false;
  bool expects_all_ = false;  // The first round waits for all of `asked_`.
  bool client_failed_ = false;
  bool stopped_ = false;   // by us
  std::string abandoned_;  // why no client can bring it to its end
  std::vector<Supervisor::Event> failed_;        // clients to tell about,
  absl::Time tell_at_ = absl::InfiniteFuture();  // and when
  std::map<std::string, std::string> lost_;  // for good: names, how they ended
  absl::Time waits_since_ = absl::InfiniteFuture();  // for those

  Mutex mu_;
  v1::RunStatus status_ GUARDED_BY(mu_);  // the latest
};

}  // namespace parley

#endif  // PARLEY_TOOLS_SHARED_LOCAL_RUN_H_
