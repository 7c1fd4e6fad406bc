#include "client/session/discretion.h"

#include <gtest/gtest.h>

#include "common/base/printable.h"

namespace parley {
namespace {

TEST(DiscretionTest, ValuesStayHere) {
  EXPECT_EQ(WithoutValues("column age: 'O'Neil, 43' is no number"),
            "column age: '...' is no number");
  EXPECT_EQ(WithoutValues("the clients' rows: 'a' and 'b'"),
            "the clients' rows: '...' and '...'");
  EXPECT_EQ(WithoutValues("cut: 'secr"), "cut: '...'");
  EXPECT_EQ(WithoutValues("column a 'b: '<0.4' is bad"),
            "column a '...' is bad");
  EXPECT_EQ(WithoutValues("mine.csv: no such file"), "mine.csv: no such file");
  EXPECT_LT(WithoutValues(std::string(5000, 'x')).size(), 2010u);
}

TEST(DiscretionTest, FoldersStayHere) {
  EXPECT_EQ(WithoutValues("--data csv:/srv/hiv clinic/a.csv,target=y: cannot "
                          "open /srv/a.csv or /home/ann/b.csv"),
            "--data csv:.../a.csv,target=y: cannot open .../a.csv or "
            ".../b.csv");
  for (const char* text : {"20 Mbit/s in a/b/c", "age / 2 / 3", "https://a/b"})
    EXPECT_EQ(WithoutValues(text), text);
}

TEST(DiscretionTest, QuotesWithinAValueDoNotEndIt) {
  for (const char* value : {"5' 11 tall", "'", "''", "a'", "'a' or b", ""}) {
    EXPECT_EQ(WithoutValues("column x: " + QuoteValue(value) + " is invalid"),
              "column x: '...' is invalid");
  }
}

}  // namespace
}  // namespace parley
