#include "common/rpc/direct/issued_tickets.h"

#include <unistd.h>

#include <optional>
#include <utility>

#include "common/rpc/direct/direct_connection.h"

namespace parley {

std::string IssuedTickets::Issue(grpc::CallbackServerContext* context,
                                 MakeConnection make, const char* kind) {
  const std::optional<DirectTicket> ticket =
      direct_ ? IssueTicket(context, tls_, kind) : std::nullopt;
  if (!ticket) return "";
  MutexLock lock(mu_);
  issued_[ticket->id].reset(new Issued{*ticket, std::move(make)});
  return ticket->id;
}

void IssuedTickets::Revoke(const std::string& id) {
  MutexLock lock(mu_);
  const auto it = issued_.find(id);
  if (it == issued_.end()) return;
  for (const auto& connection : {it->second->older, it->second->latest}) {
    if (connection != nullptr) connection->HangUp();
  }
  issued_.erase(it);
}

bool IssuedTickets::Admit(const std::string& id, int fd) {
  MutexLock lock(mu_);
  const auto it = issued_.find(id);
  IoThread* const thread = it == issued_.end() ? nullptr : IoThread::Next();
  const std::shared_ptr<DirectConnection> connection =
      thread == nullptr ? nullptr : it->second->make(thread);
  if (connection == nullptr) {
    close(fd);
    return false;
  }
  Issued& issued = *it->second;
  if (issued.latest != nullptr && issued.latest->was_opened()) {
    std::swap(issued.older, issued.latest);
  }
  if (issued.latest != nullptr) issued.latest->HangUp();
  issued.latest = connection;
  connection->Accept(fd, issued.ticket);
  return true;
}

}  // namespace parley
