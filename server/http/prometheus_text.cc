#include "server/http/prometheus_text.h"

#include <prometheus/metric_family.h>
#include <prometheus/text_serializer.h>

#include <algorithm>
#include <map>
#include <optional>

#include "absl/strings/ascii.h"
#include "common/base/flags.h"
#include "common/report/run_status.h"
#include "common/report/site_status.h"

namespace parley {
namespace {

using prometheus::ClientMetric;
using prometheus::MetricFamily;
using prometheus::MetricType;
using Label = ClientMetric::Label;

constexpr size_t kMostCertificates = 100;  // of a run's clients
// Sites with series of their own. The most urgent come first.
constexpr int kMostSites = 1000;

void AddTo(MetricFamily& family, std::vector<Label> labels, double value) {
  ClientMetric& metric = family.metric.emplace_back();
  metric.label = std::move(labels);
  if (family.type == MetricType::Counter) {
    metric.counter.value = value;
  } else {
    metric.gauge.value = value;
  }
}

// One number a run, where it has it.
struct Number {
  const char* name;
  const char* help;
  MetricType type;
  std::optional<double> (*of)(const v1::RunStatus& status);
};

std::optional<double> If(bool has, double value) {
  return has ? std::optional(value) : std::nullopt;
}

template <auto field>
std::optional<double> Always(const v1::RunStatus& status) {
  return (status.*field)();
}

constexpr Number kNumbers[] = {
    {"parley_rounds_total", "Number of completed rounds.", MetricType::Counter,
     [](const v1::RunStatus& s) -> std::optional<double> {
       // While one runs, that is the one that the status names.
       return s.state() == v1::RUNNING ? s.round() - 1 : s.round();
     }},
    {"parley_uploaded_bytes_total",
     "Bytes of updates that clients have sent to the coordinator.",
     MetricType::Counter, Always<&v1::RunStatus::bytes_up>},
    {"parley_downloaded_bytes_total",
     "Bytes of model data that the coordinator has sent to clients.",
     MetricType::Counter, Always<&v1::RunStatus::bytes_down>},
    {"parley_round", "Number of the current round, or of the last one.",
     MetricType::Gauge, Always<&v1::RunStatus::round>},
    {"parley_planned_rounds",
     "Number of planned rounds (stop.rounds in the run file).",
     MetricType::Gauge, Always<&v1::RunStatus::rounds>},
    {"parley_loss",
     "Latest loss on the test set or, without one, on the clients' held-out "
     "rows. With `loop`, it is the training loss.",
     MetricType::Gauge,
     [](const v1::RunStatus& s) { return If(s.has_loss(), s.loss()); }},
    {"parley_accuracy",
     "Latest accuracy on the test set or, without one, on the clients' "
     "held-out rows.",
     MetricType::Gauge,
     [](const v1::RunStatus& s) { return If(s.has_accuracy(), s.accuracy()); }},
    {"parley_privacy_epsilon",
     "Privacy loss of the committed rounds, if privacy.dp is set.",
     MetricType::Gauge,
     [](const v1::RunStatus& s) { return If(s.has_epsilon(), s.epsilon()); }},
    {"parley_privacy_delta", "The delta for which that privacy loss holds.",
     MetricType::Gauge,
     [](const v1::RunStatus& s) { return If(s.delta() > 0, s.delta()); }},
    {"parley_direction_gap",
     "Latest distance between the model's weight vector and a centrally "
     "computed solution (such as max-margin), both scaled to length 1 "
     "(diagnostics.direction_gap).",
     MetricType::Gauge,
     [](const v1::RunStatus& s) {
       return If(s.has_direction_gap(), s.direction_gap());
     }},
    {"parley_log_loss",
     "Logarithm of the loss, if diagnostics.direction_gap is set.",
     MetricType::Gauge,
     [](const v1::RunStatus& s) { return If(s.has_log_loss(), s.log_loss()); }},
    {"parley_consensus_distance",
     "Mean squared distance of the peers' models from their average (gossip "
     "runs).",
     MetricType::Gauge,
     [](const v1::RunStatus& s) {
       return If(s.has_consensus_distance(), s.consensus_distance());
     }},
    {"parley_contraction",
     "Mean factor by which one round of averaging shrinks the distance between "
     "the peers' models (gossip runs).",
     MetricType::Gauge,
     [](const v1::RunStatus& s) {
       return If(s.has_contraction(), s.contraction());
     }},
    {"parley_expected_contraction",
     "Factor by which the topology predicts that one round of averaging "
     "shrinks "
     "the distance between the peers' models (gossip runs).",
     MetricType::Gauge,
     [](const v1::RunStatus& s) {
       return If(s.has_expected_contraction(), s.expected_contraction());
     }},
    {"parley_models",
     "Number of different final models, if the peers of a gossip run ended "
     "with more than one.",
     MetricType::Gauge,
     [](const v1::RunStatus& s) { return If(s.models() > 0, s.models()); }},
    {"parley_awaited",
     "Number of clients that must connect or reconnect before the run "
     "continues.",
     MetricType::Gauge, Always<&v1::RunStatus::awaited>},
    {"parley_clients", "Number of registered clients that have not timed out.",
     MetricType::Gauge, Always<&v1::RunStatus::clients>},
    {"parley_lost_clients",
     "Number of clients that have timed out and not returned.",
     MetricType::Gauge, Always<&v1::RunStatus::lost>},
    {"parley_devices",
     "Number of known devices, if cohort.check_in_seconds is set.",
     MetricType::Gauge,
     [](const v1::RunStatus& s) {
       return If(s.has_fleet(), static_cast<double>(s.fleet().known()));
     }},
    {"parley_waiting_devices",
     "Number of devices that have checked in and wait for a round.",
     MetricType::Gauge,
     [](const v1::RunStatus& s) {
       return If(s.has_fleet(), s.fleet().waiting());
     }},
    {"parley_check_ins_total",
     "Number of check-ins since the coordinator started.", MetricType::Counter,
     [](const v1::RunStatus& s) {
       return If(s.has_fleet(), static_cast<double>(s.fleet().check_ins()));
     }},
    {"parley_asked",
     "Number of clients asked to train or evaluate in the current phase of the "
     "round.",
     MetricType::Gauge, Always<&v1::RunStatus::asked>},
    {"parley_done",
     "Number of clients that have responded in the current phase of the round.",
     MetricType::Gauge, Always<&v1::RunStatus::done>},
    {"parley_run_seconds", "Elapsed time of the run, in seconds.",
     MetricType::Gauge, Always<&v1::RunStatus::seconds>},
    {"parley_run_submit_seconds", "Unix time at which the run was submitted.",
     MetricType::Gauge,
     [](const v1::RunStatus& s) {
       return If(s.submit_time() > 0, static_cast<double>(s.submit_time()));
     }},
    {"parley_run_end_seconds", "Unix time at which the run ended.",
     MetricType::Gauge,
     [](const v1::RunStatus& s) {
       return If(s.end_time() > 0, static_cast<double>(s.end_time()));
     }},
    {"parley_eta_seconds", "Estimated remaining time of the run, in seconds.",
     MetricType::Gauge,
     [](const v1::RunStatus& s) {
       return If(s.has_eta_seconds(), s.eta_seconds());
     }},
};

// Adds the coordinator's certificate, and the `most` of the clients that end
// first.
template <typename Clients>
void AddCertificateEnds(const std::vector<Label>& labels, int64_t own,
                        const Clients& all, size_t most, MetricFamily& ends) {
  if (own > 0) AddTo(ends, labels, own);
  std::vector<std::pair<int64_t, std::string>> clients;
  for (const auto& client : all) {
    if (client.certificate_end() > 0) {
      clients.emplace_back(client.certificate_end(), client.name());
    }
  }
  std::sort(clients.begin(), clients.end());
  clients.resize(std::min(clients.size(), most));
  for (const auto& [end, name] : clients) {
    std::vector<Label> named = labels;
    named.push_back({"client", name});
    AddTo(ends, std::move(named), end);
  }
}

std::vector<MetricFamily> SiteFamilies(const v1::ListSitesReply& sites) {
  const auto gauge = [](const char* name, const char* help) {
    return MetricFamily{
        .name = name, .help = help, .type = MetricType::Gauge, .metric = {}};
  };
  MetricFamily counts =
      gauge("parley_sites", "Number of known sites in each state.");
  MetricFamily up = gauge(
      "parley_site_up",
      "0 if the site is disconnected, lost, refused or has left; otherwise 1.");
  MetricFamily states =
      gauge("parley_site_state", "Always 1; the label holds the site's state.");
  MetricFamily versions = gauge(
      "parley_site_info", "Always 1; the label holds the site's version.");
  MetricFamily contacts = gauge("parley_site_last_contact_seconds",
                                "Unix time of the last contact with the site.");
  MetricFamily errors = gauge("parley_site_last_error_seconds",
                              "Unix time of the site's last error, or 0.");
  for (const char* const state : kSiteStates) {
    AddTo(counts, {{"state", state}},
          std::ranges::count(sites.site(), state, &v1::SiteStatus::state));
  }
  for (int i = 0; i < std::min(sites.site_size(), kMostSites); ++i) {
    const v1::SiteStatus& site = sites.site(i);
    const Label client = {"client", site.name()};
    AddTo(up, {client}, IsSiteUp(site));
    AddTo(states, {client, {"state", site.state()}}, 1);
    AddTo(versions, {client, {"software", site.software()}}, 1);
    AddTo(contacts, {client}, site.last_contact());
    AddTo(errors, {client}, site.last_error_time());
  }
  return {counts, up, states, versions, contacts, errors};
}

}  // namespace

std::string PrometheusText(absl::Span<const ScrapedRun> runs,
                           const v1::ListSitesReply& sites) {
  std::vector<MetricFamily> families = SiteFamilies(sites);
  // Good until the next one.
  const auto family = [&](const char* name, const char* help,
                          MetricType type) -> MetricFamily& {
    return families.emplace_back(
        MetricFamily{.name = name, .help = help, .type = type, .metric = {}});
  };
  AddTo(family("parley_build_info",
               "Always 1; the version label holds Parley's version.",
               MetricType::Gauge),
        {{"version", kVersion}}, 1);
  for (const Number& number : kNumbers) {
    MetricFamily& made = family(number.name, number.help, number.type);
    for (const ScrapedRun& run : runs) {
      const std::optional<double> value = number.of(run.status);
      if (value.has_value()) AddTo(made, {{"run", run.status.run()}}, *value);
    }
  }
  MetricFamily& ends =
      family("parley_certificate_end_seconds",
             "Unix time at which a certificate expires. Series with a client "
             "label are for sites; the others are for the coordinator. Series "
             "without a run label exist even if no run is active.",
             MetricType::Gauge);
  AddCertificateEnds({}, sites.certificate_end(), sites.site(), kMostSites,
                     ends);
  for (const ScrapedRun& run : runs) {
    AddCertificateEnds({{"run", run.status.run()}},
                       run.status.certificate_end(), run.status.client(),
                       kMostCertificates, ends);
  }
  MetricFamily& measures =
      family("parley_measure",
             "Other measures of the latest evaluation (auc, f1, rmse, ...), on "
             "the test set or, without one, on the clients' held-out rows.",
             MetricType::Gauge);
  for (const ScrapedRun& run : runs) {
    const std::map<std::string, double> sorted(run.status.measures().begin(),
                                               run.status.measures().end());
    for (const auto& [name, value] : sorted) {
      AddTo(measures, {{"run", run.status.run()}, {"measure", name}}, value);
    }
  }
  MetricFamily& figures = family(
      "parley_site_training",
      "Latest round, tokens_per_second, step_seconds, idle_share, loss, "
      "validation_loss and validation_round of each site's training loop.",
      MetricType::Gauge);
  for (const ScrapedRun& run : runs) {
    for (const v1::SiteFigures& site : run.status.site_figures()) {
      for (const auto& [name, value] : site.figures()) {
        AddTo(figures,
              {{"run", run.status.run()},
               {"client", site.name()},
               {"measure", name}},
              value);
      }
    }
  }
  MetricFamily& states =
      family("parley_run_state",
             "1 for the run's current state, 0 for the other states.",
             MetricType::Gauge);
  for (const ScrapedRun& run : runs) {
    for (int i = v1::WAITING; v1::RunState_IsValid(i); ++i) {
      const auto state = static_cast<v1::RunState>(i);
      AddTo(states,
            {{"run", run.status.run()},
             {"state", absl::AsciiStrToLower(v1::RunState_Name(state))}},
            state == run.status.state());
    }
  }
  MetricFamily& clients = family(
      "parley_clients_by_state",
      "Number of clients in each state in the current phase of the round.",
      MetricType::Gauge);
  for (const ScrapedRun& run : runs) {
    std::map<std::string, int> counts;
    for (const v1::ClientStatus& client : run.status.client()) {
      ++counts[client.state()];
    }
    for (const auto& [state, count] : counts) {
      AddTo(clients, {{"run", run.status.run()}, {"state", state}}, count);
    }
  }
  MetricFamily& seconds =
      family("parley_last_round_seconds",
             "Duration of each phase of the last completed round, in seconds.",
             MetricType::Gauge);
  for (const ScrapedRun& run : runs) {
    for (const auto& [phase, value] : run.last_seconds) {
      AddTo(seconds, {{"run", run.status.run()}, {"phase", phase}}, value);
    }
  }
  return prometheus::TextSerializer().Serialize(families);
}

}  // namespace parley
