#include "ledger.h"

#include <algorithm>

#include "../base/clock.h"
#include "model.h"

namespace arctic::line {
namespace {

// A sender that has said nothing for so long claims nothing.
constexpr int64_t kClaimHoldsUs = 500'000;
constexpr double kFadeUs = 200'000;
// Weights are renewed this often. With many clients the period grows, so that counting takes under 1 % of the time.
constexpr int64_t kWeighEveryUs = 10'000, kWeighPerClientUs = 20;

double Faded(double bytes, int64_t passed_us) {
  return bytes * std::exp(-static_cast<double>(std::max<int64_t>(passed_us, 0)) / kFadeUs);
}

}  // namespace

bool Ledger::Account::HasClaim(int64_t now_us) const { return weight > 0 && now_us - said_at <= kClaimHoldsUs; }

Ledger::Ledger(std::function<int64_t()> wall) : wall_(std::move(wall)), model_(std::make_unique<Model>()) {}

Ledger::~Ledger() = default;

View Ledger::Outgoing(int64_t now_us) const {
  const std::lock_guard lock(mutex_);
  View view = model_->Show(now_us);
  if (now_us < cpu_bound_until_) view.flags |= View::kCpuBound;
  if (apart_) view.flags |= View::kApart;
  return view;
}

void Ledger::NoteCpuBound(int64_t now_us) {
  const std::lock_guard lock(mutex_);
  cpu_bound_until_ = now_us + kClaimHoldsUs;
}

View Ledger::Incoming() const {
  const std::lock_guard lock(mutex_);
  return incoming_;
}

void Ledger::SetIncoming(const View& view) {
  const std::lock_guard lock(mutex_);
  incoming_ = view;
  FollowApart();
}

void Ledger::SetApart(bool apart) {
  const std::lock_guard lock(mutex_);
  apart_ = apart;
  FollowApart();
}

void Ledger::FollowApart() {
  if (!apart_ && (incoming_.flags & View::kApart) == 0) {
    datagram_model_.reset();
  } else if (datagram_model_ == nullptr) {
    datagram_model_ = std::make_unique<Model>(*model_);
  }
}

Model* Ledger::ModelOf(const Account& account) const {
  return account.self_regulated || datagram_model_ == nullptr ? model_.get() : datagram_model_.get();
}

Share::Share(std::shared_ptr<Ledger> ledger, bool self_regulated) : ledger_(std::move(ledger)) {
  const std::lock_guard lock(ledger_->mutex_);
  account_ = ledger_->accounts_.emplace(ledger_->accounts_.end());
  account_->self_regulated = self_regulated;
}

Share::~Share() {
  const std::lock_guard lock(ledger_->mutex_);
  ledger_->accounts_.erase(account_);
}

void Share::Report(int64_t now_us, const Feedback& feedback) {
  const std::lock_guard lock(ledger_->mutex_);
  // The wall clock may be set at any time.
  if (now_us / 1'000'000 != ledger_->now_us_ / 1'000'000) {
    for (Model* one : {ledger_->model_.get(), ledger_->datagram_model_.get()}) {
      if (one != nullptr) one->SetWall(ledger_->wall_());
    }
  }
  // Another thread may have read the clock later.
  now_us = ledger_->now_us_ = std::max(ledger_->now_us_, now_us);
  account_->used = Faded(account_->used, now_us - account_->reported_at) + static_cast<double>(feedback.delivered);
  account_->reported_at = now_us;
  account_->backlogged = feedback.backlogged;
  account_->lag_us = feedback.lag_us;
  account_->self_regulated = feedback.self_regulated;
  // One backlogged sender takes all that the others leave. The delay of the most exact one counts.
  Feedback all = feedback;
  all.presumed = feedback.presumed || !feedback.backlogged;
  Model* model = ledger_->ModelOf(*account_);
  for (const Ledger::Account& other : ledger_->accounts_) {
    if (&other == &*account_ || ledger_->ModelOf(other) != model) continue;
    if (!other.backlogged || now_us - other.reported_at > kClaimHoldsUs) continue;
    if (!all.backlogged || other.lag_us < all.lag_us) all.lag_us = other.lag_us;
    all.self_regulated = other.self_regulated && (all.self_regulated || !all.backlogged);
    all.backlogged = true;
  }
  if (feedback.lag_us > all.lag_us) all.rtt_us = 0;
  model->Report(now_us, all);
}

double Share::Weigh(int64_t now_us, Claims* claims) {
  if (claims->clients_.empty()) return 0;
  if (now_us < claims->weighed_until_) return claims->weight_;
  claims->weighed_until_ = now_us + kWeighEveryUs + kWeighPerClientUs * static_cast<int64_t>(claims->clients());
  const std::lock_guard lock(ledger_->mutex_);
  const Model* model = ledger_->ModelOf(*account_);
  const auto is_rival = [&](const Ledger::Account& other) {
    return &other != &*account_ && ledger_->ModelOf(other) == model && other.HasClaim(now_us);
  };
  account_->clients.clear();
  account_->classes = {};
  for (auto& [client, flows] : claims->clients_) {
    flows.elsewhere = 0;
    for (const Ledger::Account& other : ledger_->accounts_) {
      if (!is_rival(other)) continue;
      const auto found = std::lower_bound(other.clients.begin(), other.clients.end(), std::pair(client, size_t{0}));
      if (found != other.clients.end() && found->first == client) flows.elsewhere += found->second;
    }
    account_->clients.emplace_back(client, flows.here);
    account_->classes[ClassOf(client)] += static_cast<double>(flows.here) / static_cast<double>(flows.all());
  }
  double own = 0, all = 0;
  for (size_t of = 0; of < kClasses; ++of) {
    double clients = account_->classes[of];
    for (const Ledger::Account& other : ledger_->accounts_) clients += is_rival(other) ? other.classes[of] : 0;
    Claims::Number& known = claims->classes_[of];
    known.elsewhere = std::max(static_cast<size_t>(std::lround(clients)), known.here) - known.here;
    if (clients == 0) continue;
    own += account_->classes[of] / clients / static_cast<double>(kClassCost[of]);
    all += 1 / static_cast<double>(kClassCost[of]);
  }
  return claims->weight_ = own / all;
}

Allowance Share::Ask(int64_t now_us, double weight) {
  const std::lock_guard lock(ledger_->mutex_);
  account_->weight = weight;
  account_->said_at = now_us;
  const Model* model = ledger_->ModelOf(*account_);
  Allowance allowance = model->Allow(now_us);
  double others = 0, taken = 0;
  for (const Ledger::Account& other : ledger_->accounts_) {
    if (&other == &*account_ || ledger_->ModelOf(other) != model) continue;
    if (other.HasClaim(now_us)) {
      others += other.weight;
    } else {
      taken += Faded(other.used, now_us - other.reported_at) / kFadeUs;
    }
  }
  const double own = weight > 0 ? weight : 1;
  const double part = std::max(1 - taken / allowance.rate, 0.25) * own / (own + others);
  allowance.rate *= part;
  allowance.window = static_cast<uint64_t>(std::max(static_cast<double>(allowance.window) * part, 4 * kPacket));
  return allowance;
}

View Share::Show(int64_t now_us) const {
  const std::lock_guard lock(ledger_->mutex_);
  return ledger_->ModelOf(*account_)->Show(now_us);
}

int64_t WallOffset() { return ClockUs(CLOCK_REALTIME) - ClockUs(CLOCK_MONOTONIC); }

std::shared_ptr<Ledger> Atlas::Of(const std::string& peer) {
  const std::lock_guard lock(mutex_);
  std::shared_ptr<Ledger>& ledger = ledgers_[peer];
  if (ledger == nullptr) ledger = std::make_shared<Ledger>(WallOffset);
  return ledger;
}

std::map<std::string, std::shared_ptr<Ledger>> Atlas::All() const {
  const std::lock_guard lock(mutex_);
  return ledgers_;
}

}  // namespace arctic::line
