// `parley privacy ledger`: the receipt of a site's privacy ledger.
#ifndef PARLEY_TOOLS_CLI_SITE_PRIVACY_LEDGER_H_
#define PARLEY_TOOLS_CLI_SITE_PRIVACY_LEDGER_H_

namespace parley {

// As Command::run.
int PrivacyLedger(int argc, const char* const* argv);

}  // namespace parley

#endif  // PARLEY_TOOLS_CLI_SITE_PRIVACY_LEDGER_H_
