// A privacy ledger: its file, a link to it, its records, and entries as if they
// had the right checksums.
#include "client/state/ledger.h"

#include <cstdint>

#include "common/base/log.h"
#include "tests/fuzz/memory_file.h"
#include "tests/fuzz/target.h"

namespace parley {

PARLEY_FUZZ(ledger) {
  const MemoryFile file(input);
  ReadLedgerLink(file.path()).IgnoreError();
  const absl::StatusOr<LedgerAccounts> whole = Ledger::Read(file.path());
  PARLEY_CHECK(whole.ok() || absl::IsDataLoss(whole.status()));
  LedgerAccounts accounts = whole.value_or(LedgerAccounts());
  const auto apply = [&accounts](absl::string_view record) {
    return ApplyLedgerRecord(record, accounts);
  };
  uint64_t offset = 48;
  const absl::Status read = ReadLedgerRecords(input, offset, apply);
  PARLEY_CHECK(offset <= 48 + input.size() &&
               (read.ok() || absl::IsDataLoss(read)));
  apply(input).IgnoreError();
  // Here a byte gives the length of each entry.
  for (absl::string_view rest = input.substr(0, 2000); !rest.empty();) {
    const auto entry = rest.substr(1, static_cast<uint8_t>(rest[0]));
    apply(entry).IgnoreError();
    rest.remove_prefix(1 + entry.size());
  }
  if (accounts.accounts().empty()) return;
  const v1::LedgerBudget& budget = accounts.budget();
  PARLEY_CHECK(!(accounts.UsedEpsilon(budget) < 0));
  accounts.CostOf(budget, accounts.accounts().back());
  v1::LedgerCharge charge;
  charge.set_kind(v1::LedgerCharge::UPDATE);
  accounts.Charge(budget, {accounts.accounts()[0].admission.plan()}, charge)
      .IgnoreError();
}

}  // namespace parley
