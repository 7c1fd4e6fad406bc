#include "common/setup/model_notes.h"

#include <gmock/gmock.h>

#include "tests/support/status_matchers.h"

namespace parley {
namespace {

using ::testing::IsEmpty;

TEST(ModelNotesTest, ListNamesWhereThereAreSome) {
  v1::RunConfig config;
  EXPECT_THAT(ModelNotes(config), IsEmpty());
  config.mutable_data()->add_columns("a \"b\"");
  config.mutable_data()->add_columns("c,d");
  config.mutable_model()->add_class_names("ill");
  const FileNotes notes = ModelNotes(config);
  EXPECT_EQ(notes.at("class_names"), R"(["ill"])");
  EXPECT_EQ(notes.at("columns"), R"(["a \"b\"","c,d"])");
}

TEST(ModelNotesTest, TellAllThatTheModelNeeds) {
  v1::RunConfig config;
  config.set_name("secret");
  config.mutable_model()->mutable_logistic()->set_bias(true);
  config.mutable_data()->mutable_train()->mutable_csv()->set_path("/home/me");
  config.mutable_data()->mutable_train()->mutable_csv()->set_target("y");
  v1::PreparedColumn* column =
      config.mutable_data()->mutable_prepare()->add_prepared();
  column->set_name("größe");
  column->mutable_number()->set_offset(1.0 / 3);
  const FileNotes notes = ModelNotes(config);
  const auto model = ModelOfNotes(notes);
  ASSERT_OK(model);
  EXPECT_EQ(model->data().prepare().prepared(0).number().offset(), 1.0 / 3);
  EXPECT_EQ(model->data().test().csv().target(), "y");
  EXPECT_THAT(notes.at("model"),
              testing::Not(testing::AnyOf(testing::HasSubstr("secret"),
                                          testing::HasSubstr("/home"))));
  EXPECT_THAT(ModelOfNotes({}), StatusIs(absl::StatusCode::kNotFound, ""));
  EXPECT_THAT(ModelOfNotes({{"model", "model {"}}),
              StatusIs(absl::StatusCode::kInvalidArgument, "malformed"));
}

TEST(ModelNotesTest, KeepAModelsExpressions) {
  v1::RunConfig config;
  config.mutable_model()->mutable_logistic();
  config.mutable_data()->add_derive()->set_name("age");
  const FileNotes notes = ModelNotes(config);
  EXPECT_EQ(ModelOfNotes(notes)->data().derive(0).name(), "age");
}

}  // namespace
}  // namespace parley
