#!/usr/bin/python3
"""A study with pooled counts and results by site, at sites that have pinned each other.

usage: pinned_study_test.py BIN_DIR
"""

import pathlib
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[3] / "tests/support"))
from consortium import ConsortiumCase  # noqa: E402
from waiting import wait_until  # noqa: E402

BIN = pathlib.Path(sys.argv.pop(1)).resolve()
SITES = ["north", "south", "west"]
FIT = "parley fit died~age+sex --family binomial"
TABLE = "parley describe --study plan --by sex"
WAIVER = "may run without a secure sum"
REFUSAL = "requires secure aggregation"


class PinnedStudyTest(ConsortiumCase):
    bin = BIN

    def connect(self, analyses, **rules):
        (self.folder / "plan").write_text(f"""
            name: "trial" purpose: "A test." analysts: "alice" end_date: "2099-12-31"
            sites: {SITES} outcomes: "died" covariates: ["age", "sex"] analyses: [{analyses}]""")
        self.serve()
        self.call(f"parley join {self.invite('alice --role analyst')}")
        for site in SITES:
            self.call(f"parley join {self.invite(site)} --data csv:{site}.csv --no-start")
            with (self.folder / site / "site.textproto").open("a") as file:
                print(rules.get(site, "approval {}"), file=file)
        digest = self.call("parley pin north").split("digest ")[1].split()[0]
        for site in SITES:
            self.call(f"parley pin {site} --digest {digest}")
        return [self.site(f"parley join {site}") for site in SITES]

    def approved(self, command, sites=SITES, name="trial"):
        """Runs a command that needs an approval, and returns the last site's request."""
        asking = self.start(command, "waiting for approval")
        for site in sites:
            wait_until(lambda: "pending" in self.call(f"parley approve --dir {site}"), "a request")
            request = self.call(f"parley approve --dir {site} {name} --yes")
        self.assertEqual(asking.wait(120), 0, self.log.read_text())
        return " ".join(request.split())

    def test_one_approval_covers_pooled_counts_and_results_by_site(self):
        self.connect("DESCRIPTION, FIT, FIT_BY_SITE, EVALUATION")
        self.assertIn(WAIVER, self.approved(f"{TABLE} --secure-sum"))
        self.assertNotIn("amendment", self.call(f"{FIT} --study plan --by-site"))
        self.assertRegex(self.call("parley validate fit-1 --study plan"),
                         "(?s)By site.*3 of the sites merged rows")
        self.assertIn("By site", self.call(f"{FIT} --study plan --folds site"))
        self.call(f"{FIT} --study plan --secure-sum")
        self.assertIn(WAIVER, self.approved(f"{FIT} --study plan --where age>60 --by-site "
                                            "--set name=old", name="old-1"))
        for command in (FIT, f"{FIT} --study plan --trees 2 --set model.trees.min_child_weight=3"):
            self.assertIn(REFUSAL, self.call(f"{command} --set no_secure_sum=test", code=1))
        self.assertIn("add --secure-sum", self.call(f"{TABLE} --by-site", code=1))

    def test_the_exception_needs_an_approval_that_showed_it(self):
        north, _, _ = self.connect("FIT, FIT_BY_SITE", north="approval {} secure_sum {}", west="")
        self.assertNotIn(WAIVER,
                         self.approved(f"{FIT} --study plan --secure-sum", ["south", "north"]))
        for site in ("north", "west"):
            self.assertIn(REFUSAL, self.call(f"{FIT} --study plan --site {site}", code=1))
        self.stop(north)
        rules = self.folder / "north/site.textproto"
        rules.write_text(rules.read_text().replace("secure_sum {}", ""))
        self.site("parley join north")
        self.call(f"{FIT} --study plan --secure-sum")
        self.assertIn(WAIVER, self.approved(f"{FIT} --study plan --site north", ["north"]))

    def test_a_refusal_in_a_study_mentions_its_plan(self):
        data = self.folder / "north.csv"
        data.write_text(data.read_text().replace(",F,", ",,", 1))
        data = self.folder / "west.csv"
        data.write_text(data.read_text().replace(",F,", ",M,").replace(",M,", ",F,", 1))
        self.connect("DESCRIPTION, FIT", **dict.fromkeys(SITES, "max_leverage: 0.8"))
        self.assertIn("may need an amendment",
                      self.call(f"{FIT} --study plan --secure-sum", code=1))
        self.assertNotIn("amendment", self.call(f"{FIT} --secure-sum", code=1))


if __name__ == "__main__":
    unittest.main()
