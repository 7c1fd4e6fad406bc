#include <grpcpp/generic/async_generic_service.h>
#include <grpcpp/generic/generic_stub.h>
#include <grpcpp/grpcpp.h>

#include <algorithm>
#include <atomic>
#include <cstring>
#include <deque>
#include <latch>
#include <memory>
#include <semaphore>
#include <string>
#include <vector>

#include "common/base/log.h"
#include "common/rpc/channel.h"
#include "common/wire/protocol.h"
#include "tests/bench/bare/bare_rounds.h"

namespace parley {
namespace {

// Either end of a stream. Sends vectors from where they lie, a message a chunk,
// and copies those that come out of gRPC's buffers.
template <typename Reactor>
class StreamEnd : public Reactor {
 public:
  explicit StreamEnd(size_t parameters) : received_(parameters) {}

  // Always the same vector. gRPC may tell of the answer to the last one before
  // it tells that this was written.
  void Send(const std::vector<float>& numbers) {
    if (to_send_++ > 0) return;
    sending_ = reinterpret_cast<const char*>(numbers.data());
    WriteNext();
  }
  void Read() { this->StartRead(&in_); }

 private:
  virtual void OnVector(const std::vector<float>& numbers) = 0;
  virtual void OnEnd() {}

  size_t bytes() const { return received_.size() * sizeof(float); }

  void WriteNext() {
    const size_t size = std::min<size_t>(kChunkBytes, bytes() - written_);
    const grpc::Slice slice(sending_ + written_, size,
                            grpc::Slice::STATIC_SLICE);
    written_ = (written_ + size) % bytes();
    out_ = grpc::ByteBuffer(&slice, 1);
    this->StartWrite(&out_);
  }
  void OnWriteDone(bool ok) override {
    if (ok && (written_ > 0 || --to_send_ > 0)) WriteNext();
  }

  void OnReadDone(bool ok) override {
    if (!ok) return OnEnd();
    std::vector<grpc::Slice> slices;
    PARLEY_CHECK(in_.Dump(&slices).ok());
    in_.Clear();
    for (const grpc::Slice& slice : slices) {
      std::memcpy(reinterpret_cast<char*>(received_.data()) + read_,
                  slice.begin(), slice.size());
      read_ += slice.size();
    }
    slices.clear();
    read_ %= bytes();
    if (read_ == 0) OnVector(received_);
    Read();
  }

  std::vector<float> received_;
  const char* sending_ = nullptr;
  std::atomic<int> to_send_ = 0;
  size_t written_ = 0, read_ = 0;  // bytes of the present vectors
  grpc::ByteBuffer in_, out_;
};

class BareService final : public grpc::CallbackGenericService {
 public:
  BareService(const BareRun& run, BareModel* model) : run_(run), model_(model) {
    for (size_t i = 0; i < run.clients; ++i) ends_.emplace_back(this);
  }

  void Run() {
    ready_.acquire();
    for (size_t r = 0; r < run_.rounds; ++r) {
      for (End& end : ends_) end.Send(model_->numbers());
      ready_.acquire();
    }
  }

 private:
  class End final : public StreamEnd<grpc::ServerGenericBidiReactor> {
   public:
    explicit End(BareService* service)
        : StreamEnd(service->run_.parameters), service_(service) {}

   private:
    void OnVector(const std::vector<float>& update) override {
      if (service_->model_->Add(update)) service_->ready_.release();
    }
    void OnEnd() override { Finish(grpc::Status::OK); }
    void OnDone() override {}

    BareService* const service_;
  };

  grpc::ServerGenericBidiReactor* CreateReactor(
      grpc::GenericCallbackServerContext*) override {
    const size_t i = opened_++;
    ends_[i].Read();
    if (i + 1 == run_.clients) ready_.release();
    return &ends_[i];
  }

  const BareRun run_;
  BareModel* const model_;
  std::deque<End> ends_;
  std::atomic<size_t> opened_ = 0;
  std::binary_semaphore ready_{0};  // for a round
};

class BareClient final
    : public StreamEnd<
          grpc::ClientBidiReactor<grpc::ByteBuffer, grpc::ByteBuffer>> {
 public:
  BareClient(size_t parameters, int port, std::latch* done)
      : StreamEnd(parameters),
        stub_(*Dial("127.0.0.1:" + std::to_string(port), DialOptions())),
        done_(done) {
    stub_.PrepareBidiStreamingCall(&context_, "/bare/Rounds", {}, this);
    Read();
    StartCall();
  }

 private:
  void OnVector(const std::vector<float>& model) override { Send(model); }
  void OnDone(const grpc::Status&) override { done_->count_down(); }

  grpc::GenericStub stub_;
  grpc::ClientContext context_;
  std::latch* const done_;
};

}  // namespace

void ServeGrpc(const BareRun& run, BareModel& model, const TellPort& tell) {
  BareService service(run, &model);
  grpc::ServerBuilder builder;
  SetServerArguments(&builder, kDefaultLookaheadBytes);
  int port = 0;
  builder.AddListeningPort("127.0.0.1:0", grpc::InsecureServerCredentials(),
                           &port);
  builder.RegisterCallbackGenericService(&service);
  const std::unique_ptr<grpc::Server> server = builder.BuildAndStart();
  tell(port);
  service.Run();
  server->Shutdown(std::chrono::system_clock::now());
}

void GrpcClients(const BareRun& run, size_t count, int port) {
  std::latch done(static_cast<ptrdiff_t>(count));
  std::deque<BareClient> clients;
  for (size_t i = 0; i < count; ++i) {
    clients.emplace_back(run.parameters, port, &done);
  }
  done.wait();
}

}  // namespace parley
