"""parley.fit on files and DataFrames."""

import numpy as np
import pandas
import pytest
from conftest import BIN, Server

import parley


@pytest.fixture(name="rows")
def made_up_rows():
    rng = np.random.default_rng(1)
    rows = pandas.DataFrame({"site": ["a", "b/c", "d"] * 50, "x": rng.normal(size=150),
                             "arm": pandas.Categorical(rng.choice([1, 2], 150), [2, 1]),
                             "ill": rng.random(150) < 0.5})
    rows.loc[7, "x"] = np.nan
    return rows.assign(y=rows.x + rng.normal(size=150))


def test_frames_are_sites_and_keep_their_categories(rows):
    fit = parley.fit("y ~ square + arm + ill", dict(list(rows.groupby("site"))), where="x > -1",
                     derive={"square": "x ** 2"}, level=0.9, term_tests=True)
    used = rows.query("x > -1")
    design = np.column_stack([np.ones(len(used)), used.x ** 2, used.arm == 1, used.ill])
    expected = np.linalg.lstsq(design, used.y, rcond=None)[0]
    assert fit.coefficients == pytest.approx(
        dict(zip(["(Intercept)", "square", "arm1", "illTRUE"], expected)))
    assert fit.fit["sites"] == ["a", "b-c", "d"] and len(fit.fit["term_tests"]) == 3
    assert "90 %" in str(fit) and "x > -1" in str(fit)


def test_train_chooses_a_model_that_predicts_a_frame(rows):
    model = parley.train("y", {site: part[["x", "arm", "y"]].dropna()
                               for site, part in rows.groupby("site")})
    used = rows.dropna()
    design = np.column_stack([np.ones(len(used)), used.x, used.arm == 1])
    expected = design @ np.linalg.lstsq(design, used.y, rcond=None)[0]
    assert np.asarray(model.predict(used[["x", "arm"]])) == pytest.approx(expected, abs=0.05)
    assert "the linear model" in str(model)


def test_a_column_may_be_categorical_at_only_some_sites(rows):
    rows = rows.assign(s=pandas.Categorical(range(150)), site=rows.site.str[0])
    first = rows.query("site != 'a'").astype({"site": "category"})
    fit = parley.fit("y ~ site", [first, rows], where="s < 100")
    assert list(fit.coefficients) == ["(Intercept)", "sited", "sitea"]
    assert fit.fit["rows"] == 164  # Both lack y in row 7.


def test_files_are_sites_and_errors_give_the_reason(rows, tmp_path):
    rows.to_csv(tmp_path / "all.csv", index=False)
    fit = parley.fit("ill ~ x", [tmp_path / "all.csv"], family="binomial", folder=tmp_path / "run",
                     sets={"local.newton.ridge": 0.5})
    assert (fit.fit["rows"], fit.fit["ridge"]) == (149, 0.5)
    assert fit == parley.load_run(tmp_path / "run").summary()
    with pytest.raises(ValueError, match="gamma"):
        parley.fit("y ~ x", rows, family="gamma")
    with pytest.raises(ValueError, match="DataFrames"):
        parley.fit("y ~ x", [rows, "all.csv"])
    with pytest.raises(RuntimeError, match="height"):
        parley.fit("y ~ height", rows)


def test_a_queue_without_the_data_set(tmp_path):
    with Server(BIN, None, tmp_path) as server, pytest.raises(RuntimeError, match="north.*icu"):
        parley.fit("y ~ x", server.address, dataset="icu", only=["north"])
