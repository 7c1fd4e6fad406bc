"""Prints newton_expected.json: the pooled fits of newton_rows.py.

Run it with a Python that has statsmodels and lifelines.
"""

import json

import lifelines
import numpy as np
import pandas as pd
import statsmodels
import statsmodels.api as sm
from lifelines.utils import concordance_index

from newton_rows import patients

ROWS = pd.DataFrame(patients())
SITES = pd.get_dummies(ROWS.site, dtype=float)


def design(rows, text="group", reference="b"):
    x = pd.DataFrame({"age": rows.age, "dose": rows.dose}, dtype=float)
    for level in sorted(set(rows[text]) - {reference}):
        x[f"{text}: {level or '(missing)'} (vs {reference})"] = 1.0 * (rows[text] == level)
    return x


def common(x):
    return pd.concat([pd.Series(1.0, x.index, name="(intercept)"), x], axis=1)


def record(coefficients, covariance, **others):
    names = [name for name in coefficients.index if name not in SITES]
    return {"names": names, "coefficients": list(coefficients[names]),
            "covariance": covariance.loc[names, names].values.tolist(), **others}


def fitted(family, y, x, rows=ROWS):
    def fit(x):
        if family == "linear":
            return sm.OLS(y, x).fit(method="qr")
        if family == "logistic":
            return sm.Logit(y, x).fit(disp=0, tol=1e-12)
        exposure = rows.years if family == "rates" else None
        return sm.GLM(y, x, sm.families.Poisson(), exposure=exposure).fit(tol=1e-13)

    result = fit(x)
    intercepts = [name for name in x if name in SITES or name == "(intercept)"]
    others = {"log_likelihood": result.llf, "residual_degrees": result.df_resid}
    if intercepts:
        others["null_log_likelihood"] = fit(x[intercepts]).llf
    if family == "linear":
        others["residual_variance"] = result.scale
    return record(result.params, result.cov_params(), **others)


def ridge(y, x, strength):
    """Minimizes the penalized objective in the original units."""
    penalty = len(x) * strength * np.diag(x.var(ddof=0).where(x.nunique() != 2, 1))
    model, beta = sm.Logit(y, x), np.zeros(x.shape[1])
    for _ in range(30):
        inverse = np.linalg.inv(penalty - model.hessian(beta))
        beta += inverse @ (model.score(beta) - penalty @ beta)
    return record(pd.Series(beta, x.columns), pd.DataFrame(inverse, x.columns, x.columns),
                  log_likelihood=model.loglike(beta))


def cox():
    x = design(ROWS)
    result = lifelines.CoxPHFitter().fit(
        x.join(ROWS[["days", "died", "site"]]), "days", "died", strata="site",
        fit_options={"step_size": 1, "precision": 1e-14, "r_precision": 1e-20})
    test = pd.DataFrame(patients(2, 1500))
    null = result.log_likelihood_ - result.log_likelihood_ratio_test().test_statistic / 2
    return record(result.params_, result.variance_matrix_, log_likelihood=result.log_likelihood_,
                  null_log_likelihood=null, events=int(ROWS.died.sum())) | {
        "c_index": concordance_index(test.days, -design(test) @ result.params_, test.died)}


def main():
    x, ill = design(ROWS), 1.0 * (ROWS.ill == "sick")
    complete = ROWS[ROWS.gappy != ""]
    logs = design(ROWS, reference="a").assign(dose=np.log1p(ROWS.dose))
    fits = {"versions": {"statsmodels": statsmodels.__version__,
                         "lifelines": lifelines.__version__}}
    for name, y in (("logistic", ill), ("linear", ROWS.value), ("rates", ROWS.cases)):
        fits[name] = fitted(name, y, common(x))
        fits[f"{name} by site"] = fitted(name, y, x.join(SITES))
    fits |= {
        "counts": fitted("counts", ROWS.cases, common(x)),
        "no intercept": fitted("logistic", ill, x[["age", "dose"]]),
        "log": fitted("logistic", ill, common(logs.rename(columns={"dose": "log(1 + dose)"}))),
        "missing": fitted("logistic", ill, common(design(ROWS, "gappy"))),
        "complete": fitted("logistic", ill[complete.index], common(design(complete, "gappy"))),
        "ridge": ridge(ill, common(x), 0.05),
        "cox": cox()}
    print("{\n" + ",\n".join(f"{json.dumps(name)}: {json.dumps(fit, default=int)}"
                             for name, fit in fits.items()) + "\n}")


if __name__ == "__main__":
    main()
