"""parley.fit on every common column type of pandas, against statsmodels."""

import datetime
import decimal
import logging

import numpy as np
import pandas
import pyreadstat
import pytest
import statsmodels.formula.api as smf

import parley

ROWS = 240


def draw(values, seed):
    picks = np.random.default_rng(seed).integers(len(values), size=ROWS)
    return [values[i] for i in picks]


def with_outcome(columns):
    return pandas.DataFrame(columns).assign(y=np.random.default_rng(0).normal(size=ROWS))


def assert_same_fit(rows, pooled=None, formula=None, **options):
    """Fit `rows` as two sites, and compare with statsmodels on `pooled`."""
    formula = formula or "y ~ " + " + ".join(rows.columns.drop("y"))
    ours = parley.fit(formula, [rows[:100], rows[100:]], **options)
    theirs = smf.ols(formula, rows if pooled is None else pooled).fit()
    expected = {name.replace("[T.True]", "TRUE").replace("[T.", "").removesuffix("]"): value
                for name, value in theirs.params.items()}
    expected["(Intercept)"] = expected.pop("Intercept")
    assert ours.coefficients == pytest.approx(expected, rel=1e-5, abs=1e-8)
    assert ours.fit["rows"] == theirs.nobs


def test_strings_are_categories_as_written():
    rows = with_outcome({
        "code": draw(["01", "02", "1", None], 1),
        "area": draw(["EU", "NA", "N/A", "null", "?"], 2),
        "icd": draw(["250", "250.0", "250.00"], 3),
        "dose": draw(["10", "2", "9"], 4),
        "blank": draw(["", "a \"b\", c"], 5),
        "day": draw(["2020-01-01", "2020-01-02", "2020-03-01"], 6),
        "word": draw(["no", "yes", "true"], 7)})
    assert_same_fit(rows)
    assert_same_fit(rows.astype("category").assign(y=rows.y))
    assert_same_fit(rows, rows.query("area != 'NA' and blank != '' and icd != '250.0'"),
                    "y ~ code", where="area != 'NA' and blank != '' and icd != '250.0'")


def test_prefixes_and_years():
    rows = with_outcome({"icd": draw(["0420", "420", "NA1"], 1),
                         "day": pandas.date_range("2019-03-01", periods=ROWS, freq="W")})
    pooled = rows[rows.icd != "420"].assign(period=rows.day.dt.year)
    for frame in (rows, rows.astype({"icd": "category"})):
        assert_same_fit(frame, pooled, "y ~ period", derive={"period": "year(day)"},
                        where="startsWith(icd, '04') | startsWith(icd, 'NA')")


def test_numbers_categories_and_times():
    times = pandas.Series(pandas.to_datetime(draw(range(10**9, 2 * 10**9, 999_983), 1), unit="s"))
    days = (times - pandas.Timestamp(0)) / pandas.Timedelta(days=1)
    pooled = with_outcome({
        "int": draw([1, 2, 5, np.nan], 2), "single": draw([0.7, 1.25, 3], 3),
        "decimal": draw([0.1, 2.5], 4), "flag": draw([True, False], 5),
        "arm": pandas.Categorical(draw([1, 2, 3], 6), [3, 1, 2]),
        "grade": pandas.Categorical(draw(["low", "high"], 7), ["low", "high"], ordered=True),
        "text": draw(["07", "7"], 8), "raw": draw(["a", "b"], 9), "time": days,
        "zoned": days[::-1].to_numpy(), "date": draw([0, 1, 365], 10),
        "stay": draw([0.25, 1.5, 40], 11)})
    pooled["band"] = pandas.cut(pandas.Series(draw(range(1, 100), 12)), [0, 9, 65, 100])
    rows = pooled.astype({"int": "Int64", "single": "float32", "flag": "boolean", "text": "string"})
    pooled["band"] = pooled.band.cat.rename_categories(str)
    rows = rows.assign(
        decimal=pooled.decimal.map(lambda x: decimal.Decimal(str(x))),
        raw=pooled.raw.map(str.encode), time=times,
        zoned=times[::-1].reset_index(drop=True).dt.tz_localize("UTC").dt.tz_convert("US/Eastern"),
        date=[datetime.date(1970, 1, 1) + datetime.timedelta(day) for day in pooled.date],
        stay=pandas.to_timedelta(pooled.stay, unit="D"))
    assert_same_fit(rows, pooled, where="single >= 0.7")


def test_a_derived_column_keeps_its_type_and_strings_can_be_converted():
    rows = with_outcome({"code": draw(["01", "02", "04"], 1),
                         "arm": pandas.Categorical(draw([1, 2, 3], 2), [3, 1, 2]),
                         "left": draw(["2020-01-02", "2020-02-01"], 3)})
    pooled = rows.assign(c=rows.code, a=rows.arm, days=np.where(rows.left < "2020-02", 1, 31))
    assert_same_fit(rows, pooled, "y ~ c + a + days",
                    derive={"c": "code", "a": "arm", "days": "left - '2020-01-01'"})
    assert_same_fit(rows, rows.assign(n=rows.code.astype(int)), "y ~ n",
                    derive={"n": "as.numeric(code)"})


def test_frames_from_stata_and_spss_files(tmp_path):
    rows = with_outcome({"code": draw(["01", "02", "NA"], 1), "age": draw([30., 41, np.nan], 2),
                         "arm": draw([1., 2, 3], 3), "pain": draw([0., 1, 5, 99], 4)})
    labels = {"arm": {1: "placebo", 2: "low", 3: "high"}}
    rows.to_stata(tmp_path / "a.dta", write_index=False, value_labels=labels)
    pyreadstat.write_sav(rows, str(tmp_path / "a.sav"), variable_value_labels=labels,
                         missing_ranges={"pain": [99]})
    stata = pandas.read_stata(tmp_path / "a.dta", convert_missing=True)
    with pytest.raises(RuntimeError, match="confirm=pain"):
        assert_same_fit(stata)
    stata.attrs["confirm"] = "pain"
    assert_same_fit(stata, pandas.read_stata(tmp_path / "a.dta"))
    assert_same_fit(pandas.read_spss(tmp_path / "a.sav"))


def test_a_client_warns_if_its_strings_are_read_as_numbers(caplog):
    from parley import _own_data, _proto
    config = _proto.RunConfig(model={"linear_regression": {}}, data={"prepare": {"auto": {}}},
                              local={"newton": {}}, cohort={"min": 1})
    rows = with_outcome({"code": draw(["1", "2"], 1), "word": draw(["yes", "no"], 2)})
    with caplog.at_level(logging.WARNING, "parley"):
        _own_data.OwnData(rows, "y").summary(config)
    assert [record.args[0] for record in caplog.records if "strings" in record.msg] == ["code"]


def test_categories_that_are_the_same_number_differ():
    rows = with_outcome({"icd": pandas.Categorical(draw(["250", "250.0", "401"], 1))})
    ours = parley.fit('y ~ I(icd == "250")', [rows[:100], rows[100:]])
    theirs = smf.ols('y ~ I(icd == "250")', rows).fit()
    assert list(ours.coefficients.values()) == pytest.approx(list(theirs.params))


def test_an_outcome_has_only_its_used_levels():
    rows = with_outcome({"state": pandas.Categorical(draw(["alive", "dead"], 1),
                                                     ["alive", "unknown", "dead"])})
    ours = parley.fit("state ~ y", [rows[:100], rows[100:]], family="binomial")
    theirs = smf.logit("dead ~ y", rows.assign(dead=1 * (rows.state == "dead"))).fit(disp=False)
    assert list(ours.coefficients.values()) == pytest.approx(list(theirs.params))


def test_refuses_what_would_change_its_meaning():
    rows = with_outcome({"dose": pandas.Categorical(draw([10, 20, 40], 1)),
                         "seen": pandas.date_range("2021-03-01", periods=ROWS, freq="h")})
    with pytest.raises(ValueError, match="positions"):
        parley.fit("y ~ as.numeric(dose)", [rows])
    with pytest.raises(ValueError, match="only some sites"):
        parley.fit("y ~ seen", [rows, rows.assign(seen=rows.seen.dt.tz_localize("Asia/Tokyo"))])
