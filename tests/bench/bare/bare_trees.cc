// Grows 100 trees with a process for each site, and prints the last mean loss.
//   bare_trees plain|masked FILE...
// It has Parley's arithmetic, packing and masks on blocking sockets, but no
// survey, sessions, key exchange, records or recovery. Each CSV file has 30
// features and a column y of 0 and 1.
#include <sys/wait.h>

#include <cstdio>
#include <string>
#include <utility>
#include <vector>

#include "common/base/uninitialized.h"
#include "common/privacy/masks.h"
#include "common/privacy/packed_numbers.h"
#include "common/rpc/process.h"
#include "modules/tables/csv/csv.h"
#include "modules/trees/model/booster.h"
#include "modules/trees/model/tree_site.h"
#include "parley/v1/coordinator.pb.h"
#include "tests/bench/loopback.h"

namespace parley {
namespace {

TreeSettings Settings() {
  return {.features = 30, .classes = 2, .max_rounds = 100};
}

// `bulk` follows the message, so that nobody copies it.
void SendMessage(int fd, const google::protobuf::Message& message,
                 const std::string& bulk = "") {
  const size_t sizes[] = {message.ByteSizeLong(), bulk.size()};
  std::string head(reinterpret_cast<const char*>(sizes), sizeof sizes);
  PARLEY_CHECK(message.AppendToString(&head));
  WriteAll(fd, head.data(), head.size());
  WriteAll(fd, bulk.data(), bulk.size());
}

std::string ReceiveMessage(int fd, google::protobuf::Message& message) {
  size_t sizes[2];
  ReadAll(fd, sizes, sizeof sizes);
  std::string parts[2];
  for (int i = 0; i < 2 && sizes[i] > 0; ++i) {
    ResizeUninitialized(parts[i], sizes[i]);
    ReadAll(fd, parts[i].data(), sizes[i]);
  }
  PARLEY_CHECK(message.ParseFromString(parts[0]));
  return std::move(parts[1]);
}

std::string& BulkOf(v1::UpdateReady& answer) {
  return *answer.mutable_tally()->mutable_entries(0)->mutable_packed();
}

void RunSite(int fd, const char* file, int self, int sites, bool masked) {
  TreeSite site(
      Settings(),
      Dataset<float>(LoadCsv<float>({.path = file, .target = "y"}).value()),
      {});
  for (v1::Task task; ReceiveMessage(fd, task), !task.question().empty();) {
    v1::TreeQuestion question;
    v1::TreeHistory history;
    PARLEY_CHECK(question.ParseFromString(task.question()) &&
                 history.ParseFromString(task.history()) &&
                 site.Follow(history, question.digest()).ok());
    v1::UpdateReady answer;
    Tally sums =
        site.Sum(question, masked ? nullptr : answer.mutable_tally()).value();
    if (masked) {
      sums.entries()[kSumsEntry].bytes = task.sum_bytes();
      Masks masks(question.digest());
      for (int other = 0; other < sites; ++other) {
        if (other != self) masks.AddPair("no secret", self, other);
      }
      *answer.mutable_tally() = masks.ToMaskedProto(std::move(sums));
    } else if (!sums.entries().empty()) {
      *answer.mutable_tally() = sums.ToProto();
    }
    answer.set_weight(static_cast<double>(site.rows()));
    (*answer.mutable_scalars())["loss"] = site.loss().value_or(0);
    const std::string bulk = std::exchange(BulkOf(answer), {});
    SendMessage(fd, answer, bulk);
  }
}

double Coordinate(const std::vector<int>& sites, bool masked) {
  Booster booster(Settings());
  double loss = 0;
  for (int64_t steps = 0; booster.rounds() < Settings().max_rounds;
       booster.Finish({}, 0)) {
    v1::Task task;
    task.set_sum_bytes(8);
    for (booster.Restart(); !booster.done();) {
      task.set_question(booster.question());
      task.set_history(
          booster.HistoryFrom(std::exchange(steps, booster.steps())));
      for (const int fd : sites) SendMessage(fd, task);
      Tally sum;
      double rows = loss = 0;
      for (const int fd : sites) {
        v1::UpdateReady answer;
        std::string bulk = ReceiveMessage(fd, answer);
        BulkOf(answer) = std::move(bulk);
        if (fd == sites[0]) {
          sum = Tally::FromProto(answer.tally()).value();
        } else {
          PARLEY_CHECK(sum.Add(answer.tally()).ok());
        }
        rows += answer.weight();
        loss += answer.weight() * answer.scalars().at("loss");
      }
      loss /= rows;
      if (masked) {
        SignExtend(absl::MakeSpan(sum.entries()[kSumsEntry].words),
                   task.sum_bytes());
        task.set_sum_bytes(booster.SumBytes(rows, loss, sum));
      }
      PARLEY_CHECK(booster.Take(sum).ok());
    }
  }
  for (const int fd : sites) SendMessage(fd, v1::Task());
  return loss;
}

}  // namespace
}  // namespace parley

int main(int argc, char** argv) {
  parley::TuneProcess();
  const std::string way = argc > 2 ? argv[1] : "";
  if (way != "plain" && way != "masked") {
    std::fputs("usage: bare_trees plain|masked FILE...\n", stderr);
    return 2;
  }
  int port;
  const int listener = parley::ListenOnLoopback(&port);
  std::vector<int> sites;
  for (int i = 2; i < argc; ++i) {
    if (fork() == 0) {
      parley::RunSite(parley::DialLoopback(port), argv[i], i - 2, argc - 2,
                      way == "masked");
      _exit(0);
    }
    sites.push_back(accept(listener, nullptr, nullptr));
  }
  std::printf("%.17g\n", parley::Coordinate(sites, way == "masked"));
  for (int status; wait(&status) > 0;) PARLEY_CHECK(status == 0);
}
