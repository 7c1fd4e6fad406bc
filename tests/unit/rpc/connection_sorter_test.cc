#include "common/rpc/connection_sorter.h"

#include <gtest/gtest.h>
#include <sys/socket.h>
#include <unistd.h>

#include "absl/strings/str_cat.h"
#include "common/rpc/direct/direct_ticket.h"

namespace parley {
namespace {

// Somebody who has connected.
class Newcomer {
 public:
  explicit Newcomer(ConnectionSorter& sorter) {
    EXPECT_EQ(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, ends_), 0);
    sorter.Add({.fd = ends_[1], .listener = 0});
  }
  ~Newcomer() { close(ends_[0]); }

  void Say(const std::string& bytes) {
    EXPECT_EQ(write(ends_[0], bytes.data(), bytes.size()), bytes.size());
  }
  bool IsClosed() {
    char byte;
    return read(ends_[0], &byte, 1) == 0;
  }

 private:
  int ends_[2];
};

// The ticket of the one that is known, and what is left to read of it.
std::string TakeOne(ConnectionSorter& sorter) {
  const auto known = sorter.Take();
  if (known.size() != 1) return "none";
  char rest[64] = {};
  EXPECT_GT(read(known[0].fd, rest, sizeof(rest) - 1), 0);
  close(known[0].fd);
  return absl::StrCat(known[0].ticket, "|", rest);
}

TEST(ConnectionSorter, ReadsNothingOfGrpcAndNoMoreThanATicket) {
  ConnectionSorter sorter(std::chrono::hours(1));
  Newcomer grpc(sorter), direct(sorter);
  for (const char byte : absl::StrCat(kDirectMagic, "0123456789abcde")) {
    direct.Say({byte});
    EXPECT_EQ(TakeOne(sorter), "none");
  }
  grpc.Say("PRI *");
  EXPECT_EQ(TakeOne(sorter), "|PRI *");
  direct.Say("fmore");
  EXPECT_EQ(TakeOne(sorter), "0123456789abcdef|more");
}

TEST(ConnectionSorter, ClosesWhatIsWrongOrSilent) {
  ConnectionSorter patient(std::chrono::hours(1)), hasty(std::chrono::hours(0));
  Newcomer wrong(patient), waiting(patient), silent(hasty);
  wrong.Say("\x89parley20123456789abcdef");
  EXPECT_EQ(TakeOne(patient), "none");
  EXPECT_EQ(TakeOne(hasty), "none");
  EXPECT_TRUE(wrong.IsClosed());
  EXPECT_FALSE(waiting.IsClosed());
  EXPECT_TRUE(silent.IsClosed());
}

}  // namespace
}  // namespace parley
