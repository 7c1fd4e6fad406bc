// The names or addresses of all peers of a run.
#ifndef PARLEY_CLIENT_GOSSIP_SHARED_STRINGS_H_
#define PARLEY_CLIENT_GOSSIP_SHARED_STRINGS_H_

#include <cstddef>
#include <initializer_list>
#include <memory>
#include <string>
#include <utility>
#include <vector>

namespace parley {

// An immutable list whose copies share their memory. If each simulated peer had
// its own, memory would grow with the square of their number.
class SharedStrings {
 public:
  SharedStrings(std::vector<std::string> list = {})
      : list_(std::make_shared<std::vector<std::string>>(std::move(list))) {}
  SharedStrings(std::initializer_list<std::string> list)
      : SharedStrings(std::vector<std::string>(list)) {}

  const std::vector<std::string>& list() const { return *list_; }
  const std::string& operator[](size_t index) const { return list()[index]; }
  size_t size() const { return list_->size(); }

 private:
  std::shared_ptr<const std::vector<std::string>> list_;
};

}  // namespace parley

#endif  // PARLEY_CLIENT_GOSSIP_SHARED_STRINGS_H_
