#include "client/state/ledger.h"

#include <utility>

#include "absl/algorithm/container.h"
#include "absl/memory/memory.h"
#include "absl/strings/str_cat.h"
#include "common/base/status_macros.h"
#include "common/privacy/crypto.h"

namespace parley {

absl::Status ApplyLedgerRecord(absl::string_view record,
                               LedgerAccounts& accounts) {
  v1::LedgerEntry entry;
  if (!entry.ParseFromArray(record.data(), static_cast<int>(record.size()))) {
    return absl::DataLossError("the ledger's entry cannot be parsed");
  }
  return accounts.Apply(entry);
}

Ledger::Ledger(Options options) : options_(std::move(options)) {
  if (!options_.path.empty()) {
    file_.emplace(options_.path, options_.state_folder);
  }
}

absl::StatusOr<std::unique_ptr<Ledger>> Ledger::Open(Options options) {
  auto ledger = absl::WrapUnique(new Ledger(std::move(options)));
  PARLEY_RETURN_IF_ERROR(
      ledger->Update({}, absl::Time(), [] { return v1::LedgerEntry(); }));
  ledger->secret_ = ledger->file_ ? ledger->file_->secret() : RandomKey();
  PARLEY_RETURN_IF_ERROR(ledger->CountEarlier());
  return ledger;
}

absl::StatusOr<LedgerAccounts> Ledger::Read(const std::string& path) {
  LedgerAccounts accounts;
  PARLEY_RETURN_IF_ERROR(
      LedgerFile(path, "").Read([&accounts](absl::string_view record) {
        return ApplyLedgerRecord(record, accounts);
      }));
  return accounts;
}

absl::Status Ledger::Admit(const LedgerRequest& request, absl::Time now) {
  return Update(request.plan.run(), now,
                [&]() -> absl::StatusOr<v1::LedgerEntry> {
                  PARLEY_RETURN_IF_ERROR(
                      accounts_.Admit(options_.budget, request).status());
                  return v1::LedgerEntry();
                });
}

absl::Status Ledger::Allows(const LedgerRequest& request,
                            const v1::LedgerCharge& charge, absl::Time now) {
  return Update(
      request.plan.run(), now, [&]() -> absl::StatusOr<v1::LedgerEntry> {
        PARLEY_RETURN_IF_ERROR(
            accounts_.Charge(options_.budget, request, charge).status());
        return v1::LedgerEntry();
      });
}

absl::StatusOr<Ledger::Outcome> Ledger::Charge(const LedgerRequest& request,
                                               const v1::LedgerCharge& charge,
                                               absl::Time now) {
  Outcome outcome = Outcome::kCharged;
  const auto decide = [&]() -> absl::StatusOr<v1::LedgerEntry> {
    const std::string* const sent = accounts_.AnswerWith(charge.noise());
    if (sent == nullptr) {
      return accounts_.Charge(options_.budget, request, charge);
    }
    outcome = *sent == charge.answer() ? Outcome::kRepeat : Outcome::kNoiseUsed;
    return v1::LedgerEntry();
  };
  PARLEY_RETURN_IF_ERROR(Update(request.plan.run(), now, decide));
  return outcome;
}

absl::Status Ledger::AddException(const v1::LedgerException& exception,
                                  absl::Time now) {
  return Update(exception.run(), now, [&] { return EntryOf(exception); });
}

v1::LedgerEntry Ledger::EntryOf(const v1::LedgerException& exception) const {
  v1::LedgerEntry entry;
  for (const v1::LedgerEntry& earlier : accounts_.exceptions()) {
    if (IsSameRun(earlier.exception().run(), exception.run())) return entry;
  }
  *entry.mutable_exception() = exception;
  return entry;
}

v1::LedgerEntry Ledger::RefusalOf(const v1::LedgerRun& run,
                                  absl::string_view reason) const {
  // A coordinator must not be able to fill the disk.
  constexpr size_t kMaxRefusals = 10000;
  const auto same = [&](const v1::LedgerEntry& earlier) {
    return IsSameRun(earlier.refusal().run(), run) &&
           earlier.refusal().reason() == reason;
  };
  v1::LedgerEntry entry;
  if (accounts_.refusals().size() < kMaxRefusals &&
      absl::c_none_of(accounts_.refusals(), same)) {
    *entry.mutable_refusal()->mutable_run() = run;
    entry.mutable_refusal()->set_reason(std::string(reason));
  }
  return entry;
}

absl::Status Ledger::Update(
    const v1::LedgerRun& run, absl::Time now,
    absl::FunctionRef<absl::StatusOr<v1::LedgerEntry>()> decide) {
  absl::Status refusal;
  const auto read = [this](absl::string_view record) {
    return ApplyLedgerRecord(record, accounts_);
  };
  const auto write = [&]() -> std::string {
    const absl::StatusOr<v1::LedgerEntry> decided = decide();
    refusal = decided.status();
    v1::LedgerEntry entry =
        decided.ok() ? *decided : RefusalOf(run, refusal.message());
    if (entry.ByteSizeLong() == 0) return "";
    entry.set_unix_seconds(absl::ToUnixSeconds(now));
    const v1::LedgerBudget& last = accounts_.budget();
    // The unit of a ledger's charges never changes.
    if (options_.budget.SerializeAsString() != last.SerializeAsString() &&
        (accounts_.accounts().empty() ||
         options_.budget.unit_column() == last.unit_column())) {
      *entry.mutable_budget() = options_.budget;
    }
    // A record that cannot be read back would make the whole ledger unusable.
    std::string record = entry.SerializeAsString();
    if (entry.ParseFromString(record) && accounts_.Check(entry).ok()) {
      return record;
    }
    refusal = absl::InvalidArgumentError(
        "the run cannot be recorded in the privacy ledger, because a name is "
        "not UTF-8 or a number is out of range");
    return "";
  };
  if (!file_) {
    const std::string record = write();
    if (!record.empty()) PARLEY_RETURN_IF_ERROR(read(record));
    return refusal;
  }
  const absl::Status stored = file_->Update(read, write);
  if (!absl::IsResourceExhausted(refusal)) {
    return refusal.ok() ? stored : refusal;
  }
  return absl::FailedPreconditionError(
      absl::StrCat(refusal.message(), "; at the site, `parley privacy ledger ",
                   options_.path, "` prints the receipt"));
}

}  // namespace parley
