#include "modules/tables/prepare/set_sketch.h"

#include <algorithm>
#include <array>
#include <cstring>
#include <numeric>
#include <utility>

#include "absl/strings/string_view.h"
#include "common/privacy/crypto.h"

namespace parley {
namespace {

// A string is preceded by its length in 4 bytes, padded with zeros, and cut
// into chunks. All numbers are little-endian.
struct SketchChunk {
  uint64_t id;  // The first bytes of the string's SHA-256.
  uint32_t index;
  char data[20];
};
using ChunkPieces = std::array<uint32_t, 8>;
static_assert(sizeof(SketchChunk) == sizeof(ChunkPieces));

// A cell adds up its chunks' counts, and their check words and pieces, each
// times the count. A chunk goes into one cell of each part of the table.
constexpr size_t kSketchCellWords = 2 + ChunkPieces().size();
constexpr size_t kSketchParts = 7;

// Peeling needs 1.73 cells per chunk, and this gives 2.33. What remains is the
// chance that two of n chunks share all cells: n² / 2 / (n / 3 + 100)^7.
size_t CellsPerPart(int64_t capacity) { return capacity / 3 + 100; }

uint64_t IdOfString(absl::string_view text) {
  uint64_t id;
  std::memcpy(&id, Sha256(text).data(), sizeof id);
  return id;
}

class SketchTable {
 public:
  struct Place {
    uint64_t check;
    std::array<size_t, kSketchParts> cells;
  };

  explicit SketchTable(int64_t capacity)
      : per_part_(CellsPerPart(capacity)), words_(cells() * kSketchCellWords) {}

  size_t cells() const { return kSketchParts * per_part_; }
  std::vector<uint64_t>& words() { return words_; }
  uint64_t CountIn(size_t cell) const {
    return words_[cell * kSketchCellWords];
  }

  // Adds `count` modulo 2^64.
  Place Add(const ChunkPieces& pieces, uint64_t count) {
    const Place place = PlaceOf(pieces);
    for (const size_t cell : place.cells) {
      uint64_t* word = &words_[cell * kSketchCellWords];
      *word++ += count;
      *word++ += count * place.check;
      for (const uint64_t piece : pieces) *word++ += count * piece;
    }
    return place;
  }

  // Returns the cell's chunk if it has exactly one.
  std::optional<ChunkPieces> OnlyChunkIn(size_t cell) const {
    const uint64_t* const words = &words_[cell * kSketchCellWords];
    const uint64_t count = words[0];
    if (count == 0 || count >> 32 != 0) return std::nullopt;
    ChunkPieces pieces;
    for (size_t i = 0; i < pieces.size(); ++i) {
      pieces[i] = static_cast<uint32_t>(words[2 + i] / count);
      if (pieces[i] * count != words[2 + i]) return std::nullopt;
    }
    const Place place = PlaceOf(pieces);
    if (count * place.check != words[1] ||
        place.cells[cell / per_part_] != cell) {
      return std::nullopt;
    }
    return pieces;
  }

 private:
  Place PlaceOf(const ChunkPieces& pieces) const {
    std::string bytes(sizeof pieces, 0);
    std::memcpy(bytes.data(), pieces.data(), sizeof pieces);
    const std::string digest = Sha256(bytes);
    Place place;
    std::memcpy(&place.check, digest.data(), sizeof place.check);
    for (size_t part = 0; part < kSketchParts; ++part) {
      uint32_t draw = 0;
      std::memcpy(&draw, digest.data() + 8 + 3 * part, 3);
      place.cells[part] = part * per_part_ + draw % per_part_;
    }
    return place;
  }

  const size_t per_part_;
  std::vector<uint64_t> words_;
};

// The data and the count of each chunk, by its id and index.
using PeeledChunks =
    std::map<std::pair<uint64_t, uint32_t>, std::pair<std::string, int64_t>>;

std::optional<PeeledChunks> PeelChunks(SketchTable& table) {
  PeeledChunks chunks;
  std::vector<size_t> pending(table.cells());
  std::iota(pending.begin(), pending.end(), 0);
  while (!pending.empty()) {
    const size_t cell = pending.back();
    pending.pop_back();
    const std::optional<ChunkPieces> pieces = table.OnlyChunkIn(cell);
    if (!pieces) continue;
    SketchChunk chunk;
    std::memcpy(&chunk, pieces->data(), sizeof chunk);
    const uint64_t count = table.CountIn(cell);
    const bool is_new =
        chunks
            .try_emplace({chunk.id, chunk.index},
                         std::string(chunk.data, sizeof chunk.data), count)
            .second;
    // A forged table could be peeled forever.
    if (!is_new || chunks.size() > table.cells()) return std::nullopt;
    const SketchTable::Place place = table.Add(*pieces, -count);
    pending.insert(pending.end(), place.cells.begin(), place.cells.end());
  }
  const auto is_zero = [](uint64_t word) { return word == 0; };
  if (!std::ranges::all_of(table.words(), is_zero)) return std::nullopt;
  return chunks;
}

}  // namespace

int64_t SketchChunks(size_t bytes) {
  constexpr size_t kData = sizeof SketchChunk().data;
  return static_cast<int64_t>((sizeof(uint32_t) + bytes + kData - 1) / kData);
}

std::vector<int64_t> MakeSetSketch(const StringCounts& strings,
                                   int64_t capacity) {
  SketchTable table(capacity);
  for (const auto& [text, count] : strings) {
    const auto length = static_cast<uint32_t>(text.size());
    std::string framed(sizeof length, 0);
    std::memcpy(framed.data(), &length, sizeof length);
    framed += text;
    const uint64_t id = IdOfString(text);
    for (uint32_t i = 0; i < SketchChunks(length); ++i) {
      SketchChunk chunk = {id, i, {}};
      framed.copy(chunk.data, sizeof chunk.data, i * sizeof chunk.data);
      ChunkPieces pieces;
      std::memcpy(pieces.data(), &chunk, sizeof chunk);
      table.Add(pieces, count);
    }
  }
  return {table.words().begin(), table.words().end()};
}

std::optional<StringCounts> ReadSetSketch(absl::Span<const int64_t> sketch,
                                          int64_t capacity) {
  SketchTable table(capacity);
  if (sketch.size() != table.words().size()) return std::nullopt;
  std::ranges::copy(sketch, table.words().begin());
  const std::optional<PeeledChunks> chunks = PeelChunks(table);
  if (!chunks) return std::nullopt;
  StringCounts strings;
  for (auto it = chunks->begin(); it != chunks->end();) {
    const uint64_t id = it->first.first;
    const int64_t count = it->second.second;
    std::string framed;
    for (; it != chunks->end() && it->first.first == id; ++it) {
      framed += it->second.first;
    }
    uint32_t length;
    std::memcpy(&length, framed.data(), sizeof length);
    std::string text = framed.substr(sizeof length, length);
    if (IdOfString(text) != id) return std::nullopt;
    strings.emplace(std::move(text), count);
  }
  return strings;
}

}  // namespace parley
