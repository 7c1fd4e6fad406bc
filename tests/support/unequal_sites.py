"""Made-up hospitals that differ, with a known truth."""

import math
import random

# Rows, mean age, log odds of treatment, log baseline risk, and months of follow-up.
SITES = {"north": (900, 68, 1.0, 0.5, 120), "south": (600, 54, -1.2, -0.5, 70),
         "east": (250, 60, 0.0, -0.2, 180), "west": (120, 62, -0.5, 0.3, 90)}
LOG_HAZARD_RATIO = -0.4  # Of the treatment, for `months` and `died`.
LOG_ODDS_RATIO = 0.3  # Of the treatment, for `infection`.


def plogis(x):
    return 1 / (1 + math.exp(-x))


def patients(seed):
    """Returns each site's rows. The treatment has no effect on `dtime` and `death`."""
    draw = random.Random(seed)
    return {name: [patient(draw, *site) for _ in range(rows)]
            for name, (rows, *site) in SITES.items()}


def patient(draw, mean_age, treats, baseline, follow_up):
    age, smoker = round(draw.gauss(mean_age, 9)), draw.random() < 0.3
    treated = draw.random() < plogis(treats + 0.03 * (age - 60))
    rate = 0.008 * math.exp(baseline + 0.04 * (age - 60) + 0.7 * smoker)
    own_rate = rate * math.exp(LOG_HAZARD_RATIO * treated)
    end = draw.uniform(follow_up / 2, follow_up)
    months, dtime = draw.expovariate(own_rate), draw.expovariate(rate)
    risk = plogis(-1 + 1.5 * baseline + 0.03 * (age - 60) + LOG_ODDS_RATIO * treated)
    return {"age": age, "smoker": "yes" if smoker else "no", "hormon": int(treated),
            "treatment": "new" if treated else "control", "rate": own_rate, "risk": risk,
            "months": round(min(months, end), 3), "died": int(months < end),
            "dtime": round(min(dtime, end), 3), "death": int(dtime < end),
            "infection": int(draw.random() < risk)}


def write_sites(folder, sites):
    """The second site has semicolons and decimal commas, and the third reversed columns and 1.0."""
    for i, (name, rows) in enumerate(sites.items()):
        lines = [list(rows[0]), *(list(row.values()) for row in rows)]
        if i == 2:
            lines = [[float(x) if isinstance(x, int) else x for x in line[::-1]] for line in lines]
        text = "".join(",".join(map(str, line)) + "\n" for line in lines)
        (folder / f"{name}.csv").write_text(
            text.replace(",", ";").replace(".", ",") if i == 1 else text)
