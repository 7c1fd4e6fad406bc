"""Descriptions, trees, validations, predictions and plots from Python."""

import pickle
import subprocess
import sys
import warnings

import numpy as np
import pandas
import pytest
from conftest import BIN, TOP, Server, wait_until
from sklearn import metrics

import parley
from parley._patsy import from_patsy
from parley._tensors import write_start

HEART = TOP / "examples/data/heart"


@pytest.fixture(name="sites")
def heart_sites():
    pain = pandas.CategoricalDtype(["typical", "NA", "other", "none"])
    frames = {name: pandas.read_csv(HEART / f"{name}.csv") for name in ("cleveland", "hungarian")}
    return {name: frame.assign(ill=frame.num > 0,
                               pain=pandas.Categorical.from_codes(frame.cp.astype(int) - 1,
                                                                  dtype=pain))
            for name, frame in frames.items()}


def test_the_manual(tmp_path, monkeypatch):
    script = (TOP / "docs/r-and-python.md").read_text().split("```")[1].split("\n", 1)[1]
    (tmp_path / "examples").symlink_to(TOP / "examples")
    monkeypatch.chdir(tmp_path)
    exec(script, names := {})
    other, risks = names["other"], names["fit"].predict(names["other"])
    assert names["check"].measures["auc"] == pytest.approx(
        metrics.roc_auc_score(other.num > 0, risks))
    assert "net benefit" in (tmp_path / "validation.svg").read_text()


def test_a_model_predicts_here_and_at_the_sites(sites):
    pooled = pandas.concat(sites.values())
    fit = parley.fit("ill ~ chol + C(pain, Treatment('none'))", sites, family="binomial")
    beta = list(fit.coefficients.values())
    link = beta[0] + beta[1] * pooled.chol + np.array([*beta[2:], 0])[pooled.pain.cat.codes]
    with pytest.warns(UserWarning, match=f"NA in {pooled.chol.isna().sum()} rows"):
        np.testing.assert_allclose(pickle.loads(pickle.dumps(fit)).predict(pooled, "link"), link)
    again = parley.fit("ill ~ score", sites, family="binomial",
                       derive={"score": fit.column("link")})
    assert list(again.coefficients.values()) == pytest.approx([0, 1], abs=1e-6)

    table = parley.describe(sites, ["age", "pain"], by="ill", weights="p", derive={"p": fit},
                            min_rows=1)
    known = pooled.assign(p=1 / (1 + np.exp(-link))).dropna(subset="p")
    means = [np.average(rows.age, weights=rows.p) for _, rows in known.groupby("ill")]
    balance = table.to_pandas("balance")
    assert balance.after[0] == pytest.approx(
        (means[1] - means[0]) / known.groupby("ill").age.var().mean() ** 0.5)
    assert list(balance.level[1:]) == list(pooled.pain.cat.categories)
    np.testing.assert_allclose(table.plot().axes[0].lines[1].get_xdata(), balance.after.abs())
    assert len(fit.plot().axes[0].get_yticklabels()) == 4
    with pytest.raises(ValueError, match="balance"):
        table.plot("survival")


def test_a_boolean_column_takes_a_reference(sites):
    plain, *turned = (list(parley.fit(f"age ~ {term}", sites).coefficients.values())[1] for term in
                      ("ill", "C(ill, Treatment(True))", "C(ill, levels=[True, False])"))
    assert turned == pytest.approx([-plain, -plain])


def test_trees_are_tuned_and_validated(sites):
    forest = parley.trees("ill ~ age + thalach + pain", sites, family="binomial", trees=4,
                          decreasing="thalach", folds=2, tune={"min_child_weight": [1000, 1]})
    assert [one["chosen"] for one in forest.result["cross_validation"]["grid"]] == [False, True]
    rows = sites["hungarian"]
    assert parley.validate(forest, rows).measures["brier"] == pytest.approx(
        metrics.brier_score_loss(rows.ill, forest.predict(rows)))
    risks = forest.predict(rows.iloc[[0] * 50].assign(thalach=range(100, 200, 2)))
    assert (np.diff(risks) <= 0).all() and risks[0] > risks[-1]
    assert forest.plot().axes[0].get_yticklabels()[0].get_text() == "pain"
    classes = parley.trees("pain ~ age + exang", sites, family="binomial", trees=1)
    assert classes.classes == list(rows.pain.cat.categories)
    np.testing.assert_allclose(classes.predict(rows).sum(axis=1), 1, atol=1e-5)


def test_a_category_is_replaced_and_new_data_lack_it(sites):
    old = sites["cleveland"]
    old["state"] = pandas.Categorical.from_codes(1 * old.ill, ["b", "a"])
    fit = parley.fit("state == 'a' ~ pain + np.log(age)", old, family="binomial",
                     derive={"pain": "relevel(pain, ref = 'none')"})
    assert list(fit.coefficients)[1:] == ["paintypical", "painNA", "painother", "log(age)"]
    plain = parley.fit("age ~ C(pain, Treatment('none'))", old.astype({"pain": str}))
    new = old[old.pain != "none"].astype({"pain": str}).astype({"pain": "category"})
    with pytest.warns(UserWarning, match="no site has the level none"):
        parley.describe(new, ["pain", "p"], derive={"p": fit}, where="pain != 'none'")
    with pytest.warns(UserWarning, match="no site has the level typcal"):
        parley.describe(new, "age", where="pain not in ['other', 'typcal']")
    with pytest.raises(ValueError, match="no level typcal"):
        parley.fit("age ~ relevel(pain, 'typcal') + offset(p)", new, derive={"p": plain})
    again = parley.fit("age ~ pain + offset(p)", new, derive={"p": plain})
    assert list(again.coefficients.values()) == pytest.approx([0, 0, 0], abs=1e-5)
    for model in (fit, parley.fit("state != 'b' ~ age", old, family="binomial")):
        with pytest.raises(RuntimeError, match="deceased"):
            parley.validate(model, new.assign(state=np.where(new.ill, "deceased", "b")))
    with pytest.raises(ValueError, match="write the outcome as a condition"):
        parley.fit("pain ~ age", new, family="binomial", where="pain != 'other'")


def test_each_result_warns_once_and_a_penalty_is_no_estimate(sites, tmp_path, caplog):
    sites = [frame.assign(arm=i) for i, frame in enumerate(sites.values())]
    with warnings.catch_warnings(record=True) as caught:
        warnings.simplefilter("default", UserWarning)
        fit = parley.fit("ill ~ age + arm", sites, family="binomial", intercept_per_site=True,
                         sets={"local.newton.ridge": 0.01}, folder=tmp_path / "run")
        for _ in range(2):
            parley.load_run(tmp_path / "run").summary()
    assert [one.filename for one in caught if "penalty of" in str(one.message)] == 3 * [__file__]
    assert "penalty" not in caplog.text
    assert np.isnan([fit.coefficients["arm"], fit.to_pandas().coefficient["arm"]]).all()
    assert fit.plot().axes[0].get_yticklabels()[-1].get_text() == "arm (no estimate)"
    write_start(tmp_path / "model", {"w": [1.0]}, {"parley.unfinished": "it was stopped"})
    with pytest.warns(UserWarning, match="stopped"):
        parley.load_parameters(tmp_path / "model")


def test_plots_of_a_rare_outcome_with_long_labels():
    i = np.arange(6000)
    rows = pandas.DataFrame({"days": i % 100 + 1, "ill": i % 301 == 0, "w": 1 + i % 3,
                             "arm": np.where(i < 3000, "a long name " * 5, "b"), "x_" * 50: i % 7})
    figure = parley.describe([rows[::2], rows[1::2]], "x_" * 50, by="arm", target="ill",
                             time="days", times=[50], weights="w", min_rows=1).plot()
    survival, balance = figure.axes
    assert survival.get_ylim()[0] > 0.98 and "1530" in [one.get_text() for one in survival.texts]
    assert len(balance.get_legend().texts) == 3
    figure.canvas.draw()
    for text in [*survival.texts, *balance.get_yticklabels()]:
        assert figure.bbox.count_contains(text.get_window_extent().corners()) == 4
    check = parley.validate("Surv(days, ill) ~ w / 1000", rows, horizon=50.5)
    _, calibration, decision = check.plot().axes
    assert "3000 at risk" in calibration.get_xlabel() and decision.get_xlim()[1] < 0.01


def test_the_arguments_of_statsmodels_say_what_to_write(sites):
    with pytest.raises(TypeError, match="write sites="):
        parley.fit("ill ~ age", data=sites["cleveland"])
    with pytest.raises(TypeError, match='weights="w"'):
        parley.fit("ill ~ age", sites, weights=sites["cleveland"].age)
    with pytest.raises(ValueError, match="write I"):
        parley.fit("ill ~ np.power(age, 2)", sites)


def test_a_queue(sites, tmp_path):
    with Server(BIN, None, tmp_path) as server, subprocess.Popen(
            [f"{BIN}/parley-client", "--server", server.address, "--name", "va", "--data",
             f"csv:{HEART}/va.csv"], stderr=sys.stderr) as client:
        try:
            fit = parley.fit("num > 0 ~ age", server.address, family="binomial", clients=1)
            wait_until(lambda: "idle" in subprocess.check_output(
                [f"{BIN}/parley", "sites", server.address], text=True))
            check = parley.validate(fit, server.address)
            table = parley.describe(server.address, "age", only="va", derive={"dead": "num > 0"},
                                    target="dead", time="age")
        finally:
            client.kill()
    assert fit.saved.run == "fit-1" and check.measures["slope"] == pytest.approx(1)
    assert len(fit.predict(sites["cleveland"])) == 303
    assert table.plot().axes[0].get_xlabel() == "age"


@pytest.mark.parametrize("patsy, r", [
    ("y ~ C(a):C (b > 1) + ABC(c) + `C(d)`", "y ~ factor(a):factor(b > 1) + ABC(c) + `C(d)`"),
    ("C(pmin(a, 2), Treatment(reference=2.0))", 'relevel(factor(pmin(a, 2)), ref = "2")'),
    ("C(a, Treatment, levels=['x)', \"y\"])", 'factor(a, levels = c("x)", "y"))')])
def test_patsy(patsy, r):
    assert from_patsy(patsy) == r


@pytest.mark.parametrize("formula", ["C(a, Sum)", "C(a, Treatment(b))", "C(a", "C(a, x=1)"])
def test_other_contrasts_are_refused(formula):
    with pytest.raises(ValueError):
        from_patsy(formula)
