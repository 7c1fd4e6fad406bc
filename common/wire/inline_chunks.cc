#include "common/wire/inline_chunks.h"

#include "common/base/status_macros.h"

namespace parley {
namespace {

void AddCopy(const ChunkView& view, InlineChunks& chunks) {
  v1::Chunk& chunk = *chunks.Add();
  chunk.set_payload(view.header.payload);
  chunk.set_offset(view.header.offset);
  chunk.set_checksum(view.header.checksum);
  chunk.set_data(view.data.data(), view.data.size());
}

}  // namespace

void Attachments::CopyTo(v1::UpdateReady& update) const {
  for (const ChunkView& chunk : chunks)
    AddCopy(chunk, *update.mutable_chunks());
  if (tally != nullptr) *update.mutable_tally() = *tally;
}

std::vector<ChunkView> ViewsOf(const InlineChunks& chunks) {
  std::vector<ChunkView> views;
  for (const v1::Chunk& chunk : chunks) {
    views.push_back(
        {{chunk.payload(), chunk.offset(), chunk.checksum()}, chunk.data()});
  }
  return views;
}

InlineChunks ReadAll(ChunkSource& source) {
  InlineChunks chunks;
  while (const std::optional<ChunkView> view = source.Next()) {
    AddCopy(*view, chunks);
  }
  return chunks;
}

absl::Status WriteAll(absl::Span<const ChunkView> chunks, ChunkSink& sink) {
  for (const ChunkView& chunk : chunks) {
    PARLEY_RETURN_IF_ERROR(sink.Write(chunk.header, {chunk.data}));
  }
  return sink.Finish().status();
}

}  // namespace parley
