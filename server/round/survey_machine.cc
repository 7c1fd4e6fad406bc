#include "server/round/survey_machine.h"

#include <algorithm>
#include <utility>

#include "absl/algorithm/container.h"
#include "common/base/printable.h"
#include "common/config/goals.h"
#include "common/config/hooks.h"
#include "common/config/survey_needs.h"
#include "common/wire/offer.h"
#include "common/wire/protocol.h"

namespace parley {
namespace {

// Every site hears this. The status's own detail may quote another site's
// errors, columns and classes.
std::string NoticeOfSurvey(const v1::RunStatus& status) {
  if (status.no_client_fits()) {
    return "the run cannot start with its clients' data; the reason is in the "
           "coordinator's log";
  }
  const std::string text =
      "collecting column names and statistics: waiting for ";
  for (const v1::ClientStatus& client : status.client()) {
    if (client.state() != "done" && client.reason().empty()) {
      return text + client.name();
    }
  }
  return text + "more clients";
}

}  // namespace

SurveyMachine::SurveyMachine(v1::RunConfig config,
                             const RoundMachineOptions& options,
                             const ProgramFactory& make_program)
    : config_(std::move(config)),
      term_(options.term),
      run_id_(options.run_id),
      submitted_by_(options.submitted_by),
      machine_(options, make_program) {
  const v1::Dp& dp = config_.privacy().dp();
  composes_ = dp.survey_share() > 0 &&
              (dp.compose_survey() || !dp.has_compose_survey());
  // As in MakeWelcome.
  HideCoordinatorSettings(&config_);
}

std::vector<RoundEffect> SurveyMachine::Step(RoundEvent event, absl::Time now) {
  std::vector<RoundEffect> out;
  if (auto* received = std::get_if<event::MessageReceived>(&event)) {
    TranslateIn(*received, out);
  } else if (const auto* closed = std::get_if<event::SessionClosed>(&event)) {
    tasks_.erase(closed->session);
  }
  if (now >= machine_timer_) machine_timer_ = absl::InfiniteFuture();
  for (RoundEffect& effect : machine_.Step(std::move(event), now)) {
    if (const auto* timer = std::get_if<effect::SetTimer>(&effect)) {
      machine_timer_ = timer->when;
      continue;
    }
    auto* send = std::get_if<effect::Send>(&effect);
    if (send != nullptr && !TranslateOut(*send)) continue;
    if (const auto* end = std::get_if<effect::EndSession>(&effect)) {
      tasks_.erase(end->session);
    } else if (const auto* e = std::get_if<effect::StatusChanged>(&effect)) {
      detail_ = NoticeOfSurvey(e->status);
    }
    out.push_back(std::move(effect));
  }
  if (now >= next_notice_) {
    next_notice_ = now + absl::Seconds(10);
    for (const auto& [session, task] : tasks_) {
      out.emplace_back(effect::Send{session, Notice()});
    }
  }
  out.emplace_back(effect::SetTimer{std::min(
      machine_timer_, tasks_.empty() ? absl::InfiniteFuture() : next_notice_)});
  return out;
}

void SurveyMachine::TranslateIn(event::MessageReceived& e,
                                std::vector<RoundEffect>& out) {
  v1::ClientMessage& message = e.message;
  if (message.has_register_()) {
    v1::Register& hello = *message.mutable_register_();
    // Any client that can protect its rows can also count them.
    if ((NeedsRowCount(config_) &&
         !absl::c_linear_search(hello.features(), kNoModulesFeature)) ||
        absl::c_linear_search(hello.features(), kSurveyFeature)) {
      hello.add_kinds(v1::SURVEY);
    }
    hello.add_features(kQuietFeature);
    return;
  }
  const bool for_this_run = message.run() == config_.name();
  message.set_run(config_.name());
  message.set_term(term_);
  const auto task = tasks_.find(e.session);
  if (!message.has_surveyed() || task == tasks_.end()) return;
  v1::Surveyed surveyed = std::move(*message.mutable_surveyed());
  if (!for_this_run || task->second.client().empty()) {
    message.mutable_heartbeat();
  } else if (surveyed.has_answer()) {
    message.mutable_update_ready()->Swap(surveyed.mutable_answer());
  } else if (surveyed.has_failed()) {
    message.mutable_task_failed()->Swap(surveyed.mutable_failed());
  } else if (surveyed.has_summary()) {
    v1::UpdateReady& answer = *message.mutable_update_ready();
    *answer.mutable_task() = task->second;
    answer.set_weight(1);
    answer.set_contributors(1);
    (*answer.mutable_blobs())[kSummaryBlob] =
        surveyed.summary().SerializeAsString();
  } else {
    // The client leaves, and tries again by itself if that can help.
    message.mutable_leave()->set_reason(surveyed.failure());
    message.mutable_leave()->set_unfit(true);
    v1::ServerMessage goodbye;
    goodbye.mutable_goodbye()->set_reason(Printable(surveyed.failure()));
    out.emplace_back(effect::Send{e.session, std::move(goodbye)});
  }
}

bool SurveyMachine::TranslateOut(effect::Send& e) {
  if (IsOffer(e.message)) {
    v1::Registered& offer = *e.message.mutable_registered();
    *offer.mutable_config() = config_;
    offer.clear_spec();
    offer.clear_spec_hash();
  } else if (e.message.has_registered()) {
    tasks_[e.session].Clear();
    e.message = Notice();
  } else if (e.message.has_task()) {
    v1::Task task = std::move(*e.message.mutable_task());
    tasks_[e.session] = task.task();
    e.message.clear_term();
    v1::Survey& survey = *e.message.mutable_survey();
    *survey.mutable_config() = config_;
    if (task.has_secure() || !task.question().empty()) {
      task.clear_deadline_ms();  // A repeated task must be the same message.
      *survey.mutable_task() = std::move(task);
    }
    survey.set_run_id(run_id_);
    survey.set_submitted_by(submitted_by_);
    survey.set_composes(composes_);
  } else {
    return e.message.has_goodbye();
  }
  return true;
}

v1::ServerMessage SurveyMachine::Notice() const {
  v1::ServerMessage message;
  message.mutable_notice()->set_text(detail_);
  return message;
}

}  // namespace parley
