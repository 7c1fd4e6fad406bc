"""The settings and measures of parley.sklearn.client."""

import numpy as np
import pandas
import pytest

import parley
from tasks import call, sites_with_a_rare_class

linear = pytest.importorskip("sklearn.linear_model", reason="scikit-learn is not installed")
bayes = pytest.importorskip("sklearn.naive_bayes")
base = pytest.importorskip("sklearn.base")
ensemble = pytest.importorskip("sklearn.ensemble")
networks = pytest.importorskip("sklearn.neural_network")

X = np.random.default_rng(0).normal(size=(40, 2))
Y = (X[:, 0] > 0).astype(int)


@pytest.fixture(autouse=True)
def in_a_new_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


@pytest.mark.parametrize("estimator, y, loss", [
    # The model's score is 0.25 for each row.
    (linear.SGDClassifier("hinge"), 1, 0.75),
    (linear.SGDClassifier("squared_hinge"), 1, 0.75 ** 2),
    (linear.SGDClassifier("modified_huber"), 0, 1.25 ** 2),
    (linear.SGDClassifier("log_loss"), 1, np.log1p(np.exp(-0.25))),
    (linear.Perceptron(), 0, 0.25),
    (linear.SGDRegressor(), 2, 1.75 ** 2),
    (linear.SGDRegressor("huber", epsilon=0.5), 2, 0.5 * 1.75 - 0.125),
    (linear.SGDRegressor("epsilon_insensitive", epsilon=0.5), 2, 1.25),
])
def test_the_loss_is_the_estimators_if_a_site_has_one_class(estimator, y, loss):
    classes = None if y == 2 else [1, 0]
    client = parley.sklearn.client(estimator, X, np.full(40, y), classes=classes)
    parameters = {**client.parameters, "intercept_": np.array([0.25])}
    accuracy = {} if classes is None else {"accuracy": y}
    assert call(client, "evaluate", parameters=parameters).metrics == {
        "loss": pytest.approx(loss), **accuracy}


def test_rounds_continue_the_schedule_of_the_step_size():
    estimator = linear.SGDRegressor(shuffle=False)
    client = parley.sklearn.client(estimator, X, X[:, 0], held_out=0)
    order = np.random.default_rng(1).permutation(40)
    estimator.partial_fit(X[:1], X[:1, 0])
    parameters = client.parameters
    parley.sklearn.write(estimator, {name: x.copy() for name, x in parameters.items()})
    for round in (1, 2, 3):
        parameters = call(client, "train", "seed: 1", parameters, round=round).parameters
        estimator.partial_fit(X[order], X[order, 0])
    np.testing.assert_allclose(parameters["coef_"], estimator.coef_)


@pytest.mark.parametrize("options, run", [({}, None), ({"epochs": 2}, "privacy { secure_sum {} }"),
                                          ({}, "gossip {}")])
def test_a_regressor_counts_each_row_once_at_unequal_sites(options, run):
    random, clients = np.random.default_rng(0), []
    for rows, intercept in (5000, 0), (500, 10), (500, 10):
        x = random.normal(size=(rows, 2))
        y = x @ [1, -2] + intercept + random.normal(size=rows)
        clients.append(parley.sklearn.client(linear.SGDRegressor(), x, y, held_out=0, **options))
    found = parley.run(clients, rounds=20, run=run).parameters["intercept_"]
    assert found == pytest.approx(10 / 6, abs=0.1)


def test_a_classifier_predicts_the_pooled_risk_at_unequal_sites():
    random = np.random.default_rng(0)
    x = random.normal(size=(6000, 2))
    y = x[:, 0] + random.logistic(size=6000) + np.repeat([-2.5, 1.5], [5000, 1000]) > 0
    estimator = linear.SGDClassifier("log_loss")
    clients = [parley.sklearn.client(estimator, *rows, held_out=0)
               for rows in zip(np.split(x, [5000, 5500]), np.split(y.astype(int), [5000, 5500]))]
    parley.sklearn.write(estimator, parley.run(clients, rounds=60).parameters)
    assert estimator.predict_proba(x)[:, 1].mean() == pytest.approx(y.mean(), abs=0.012)


@pytest.mark.parametrize("estimator", [
    linear.SGDClassifier("log_loss", learning_rate="constant", eta0=0.1),
    networks.MLPClassifier((8,), batch_size=16, learning_rate_init=0.01)])
def test_sites_with_one_class_each_correct_their_drift(estimator):
    x, y = np.random.default_rng(0).normal(size=(1000, 1)), (np.arange(1000) >= 800).astype(int)
    clients = [parley.sklearn.client(estimator, *rows, classes=[0, 1], held_out=0)
               for rows in zip(np.split(x, [500, 800]), np.split(y, [500, 800]))]
    errors = []
    for run in (None, "correct_drift: false\n"):
        model = base.clone(estimator)
        parley.sklearn.write(model, parley.run(clients, rounds=40, run=run).parameters)
        errors.append(abs(model.predict_proba(x)[:, 1].mean() - 0.2))
    assert errors[0] < errors[1] / 3


def test_a_site_that_has_exchanged_its_classes_stops_the_run():
    x = np.random.default_rng(0).normal(size=(3, 200, 2))
    clients = [parley.sklearn.client(linear.SGDClassifier(), own, (own[:, 0] > 0) != (site == 2))
               for site, own in enumerate(x)]
    with pytest.raises(RuntimeError, match="the opposite of the classes at client-3"):
        parley.run(clients, rounds=20)


def test_a_code_for_missing_values_is_refused_unless_it_is_confirmed():
    client = parley.sklearn.client(linear.SGDRegressor(), X, np.r_[9999, X[1:, 0]])
    with pytest.raises(ValueError, match="its targets have the value 9999"):
        call(client, "train")
    assert call(client, "train", "aggregation { leave_out_outliers: false }").examples == 32


def test_a_regressor_that_is_worse_than_the_mean_says_so():
    client = parley.sklearn.client(linear.SGDRegressor(eta0=1e-4), X, X[:, 0] + 20, held_out=0)
    with pytest.warns(parley.RunWarning, match="worse than a constant"):
        parley.run(client, clients=2, rounds=3)


def test_a_perceptron_at_sites_with_one_class_is_not_taken_to_diverge():
    random = np.random.default_rng(0)
    x = random.normal(size=(1500, 10))
    y = (2 * x[:, 0] + random.logistic(size=1500) > 1).astype(int)
    clients = [parley.sklearn.client(linear.Perceptron(), x[y == one], y[y == one], classes=[0, 1])
               for one in (0, 1)]
    model = linear.Perceptron()
    parley.sklearn.write(model, parley.run(clients, rounds=20).parameters)
    assert model.score(x, y) > 0.7


def test_many_small_sites_reach_the_loss_of_the_pooled_rows_with_the_default_schedule():
    random = np.random.default_rng(0)
    x = random.normal(size=(2000, 10))
    y = (x[:, 0] + random.logistic(size=2000) > 1).astype(int)
    estimator = linear.SGDClassifier("log_loss", random_state=0)
    run = parley.run(parley.sklearn.client(estimator, x, y, held_out=0), clients=20, rounds=20)
    pooled = base.clone(estimator)
    for _ in range(20):
        pooled.partial_fit(x, y, classes=[0, 1])
    parley.sklearn.write(estimator, run.parameters)
    ours, theirs = (-one.predict_log_proba(x)[np.arange(2000), y].mean()
                    for one in (estimator, pooled))
    assert ours < 1.1 * theirs


def test_held_out_comes_from_the_argument_or_the_run_file():
    def client(**options):
        return parley.sklearn.client(linear.SGDClassifier(), X, Y, **options)

    assert call(client(), "evaluate").examples == 8
    assert call(client(), "evaluate", "data { held_out: 0.5 }").examples == 20
    assert call(client(held_out=0.1), "train").examples == 36
    with pytest.raises(ValueError, match="data.held_out is 0.5, but"):
        call(client(held_out=0.1), "train", "data { held_out: 0.5 }")


@pytest.mark.parametrize("estimator, options, why", [
    (linear.SGDClassifier(average=True), {}, "average"),
    (bayes.GaussianNB(), {}, "GaussianNB is not supported.*SGDClassifier"),
    (linear.LogisticRegression(), {}, 'LogisticRegression is not supported.*loss="log_loss"'),
    (ensemble.RandomForestRegressor(), {}, "RandomForestRegressor is not supported.*trees"),
    (networks.MLPClassifier(solver="lbfgs"), {}, 'solver="adam"'),
    (linear.SGDRegressor(), {"classes": [0, 1]}, "not a classifier"),
    (linear.SGDClassifier(), {"classes": [1, 2]}, r"labels \[0\]"),
    (linear.SGDClassifier(), {"epochs": 0}, "epochs is 0"),
    (linear.SGDClassifier(), {"held_out": -0.1}, "held_out is -0.1")])
def test_what_cannot_apply_is_refused(estimator, options, why):
    with pytest.raises(ValueError, match=why):
        parley.sklearn.client(estimator, X, Y, **options)


@pytest.mark.parametrize("solver, rounds", [("adam", 5), ("sgd", 1)])
def test_one_clients_network_takes_the_steps_of_partial_fit(solver, rounds):
    estimator = networks.MLPClassifier((3,), solver=solver, shuffle=False, random_state=0)
    client = parley.sklearn.client(base.clone(estimator), X, Y, held_out=0)
    parley.sklearn.write(estimator, client.parameters, classes=[0, 1])
    for _ in range(rounds):
        estimator.partial_fit(X, Y)
    trained = parley.run(client, clients=1, rounds=rounds, simulate=True).parameters
    assert list(trained) == list(parley.sklearn.read(estimator))
    np.testing.assert_allclose(trained["coefs_.0"], estimator.coefs_[0], rtol=1e-9)


@pytest.mark.parametrize("text", ["", "privacy { secure_sum {} }", "gossip {}"])
def test_a_default_network_learns_the_class_of_a_small_site(text):
    sites = sites_with_a_rare_class()
    estimator = networks.MLPClassifier(random_state=0)
    run = parley.run([parley.sklearn.client(estimator, x, y, classes=[0, 1, 2], held_out=0)
                      for x, y in sites], rounds=150, run=text + "\n")
    parley.sklearn.write(estimator, run.parameters)
    assert min(estimator.score(x, y) for x, y in sites) > 0.9


def test_networks_take_equal_steps_unless_they_have_epochs():
    def steps(**options):
        client = parley.sklearn.client(networks.MLPRegressor(batch_size=8), X, X[:, 0], held_out=0,
                                       **options)
        return [call(client, "train", "equal_steps: true", values=values).local_steps
                for values in ({}, {"local_steps": 3}, {"local_steps": 12})]

    assert steps() == [5, 3, 12] and steps(epochs=2) == [10] * 3


@pytest.mark.filterwarnings("ignore::sklearn.exceptions.ConvergenceWarning")
@pytest.mark.parametrize("estimator", [
    linear.SGDClassifier(shuffle=False), linear.SGDRegressor(shuffle=False),
    networks.MLPClassifier(3, solver="sgd", momentum=0, shuffle=False, warm_start=True)])
def test_a_run_continues_from_a_fitted_estimator(estimator):
    estimator = base.clone(estimator)
    client = parley.sklearn.client(estimator, X, Y, held_out=0)
    before = parley.sklearn.read(estimator.fit(X, Y))
    trained = parley.run(client, clients=1, rounds=1, run="seed: 1\n").parameters
    np.testing.assert_equal(parley.sklearn.read(estimator), before)
    order = np.random.default_rng(1).permutation(40)
    for name, values in parley.sklearn.read(estimator.partial_fit(X[order], Y[order])).items():
        np.testing.assert_allclose(trained[name], values, err_msg=name)


def test_an_estimator_that_was_fitted_to_other_data_is_refused():
    frame = pandas.DataFrame(X, columns=["a", "b"])
    fitted = linear.SGDClassifier().fit(frame, Y)
    assert parley.sklearn.client(fitted, frame, np.ones(40)).layout["classes"] == [0, 1]
    for x, classes, what in ((frame[["b", "a"]], None, "columns"), (X[:, :1], None, "shapes"),
                             (frame, [0, 1, 2], "classes")):
        with pytest.raises(ValueError, match=f"have the {what}.*clone"):
            parley.sklearn.client(fitted, x, Y, classes=classes)


@pytest.mark.parametrize("estimator, y", [(networks.MLPRegressor(), X @ [[1, 2, 0], [0, 1, -1]]),
                                          (networks.MLPClassifier(), (X > 0).astype(int))])
def test_a_network_may_have_several_outputs(estimator, y):
    estimator = base.clone(estimator).set_params(learning_rate_init=0.02, alpha=0)
    run = parley.run(parley.sklearn.client(estimator, X, y, held_out=0), clients=2, rounds=60)
    client = parley.sklearn.client(estimator, X, y, held_out=0.99)
    parley.sklearn.write(estimator, run.parameters)
    assert estimator.predict(X).shape == y.shape and estimator.score(X, y) > 0.95
    loss = call(client, "evaluate", parameters=run.parameters).metrics["loss"]
    own = estimator.partial_fit(X, y).loss_  # For a regressor, it is half the squared error.
    assert loss == pytest.approx(own if base.is_classifier(estimator) else 2 * own)


@pytest.mark.skipif("loss" not in networks.MLPRegressor().get_params(),
                    reason="PyTorch is not installed, nor the scikit-learn that comes with it")
def test_a_poisson_network_reports_its_loss():
    estimator, counts = networks.MLPRegressor(loss="poisson", alpha=0), np.arange(40) % 4
    client = parley.sklearn.client(estimator, X, counts, held_out=0.99)
    loss = call(client, "evaluate").metrics["loss"]
    parley.sklearn.write(estimator, client.parameters)
    assert loss == pytest.approx(estimator.partial_fit(X, counts).loss_)


def test_a_site_must_have_the_columns_of_the_client_that_starts_the_run(both):
    frame = pandas.DataFrame(X, columns=["a", "b"])
    start, other = (parley.sklearn.client(linear.SGDClassifier(), x, Y)
                    for x in (frame, frame[["b", "a"]]))
    with pytest.raises(RuntimeError, match="columns differ"):
        parley.serve(start=start, clients=1, rounds=1, listen="127.0.0.1:0",
                     on_listening=lambda address: both.start(other, address))
    assert "columns differ" in str(both.join())


def test_sites_whose_classes_or_columns_differ_are_refused():
    def site(columns, y):
        frame = pandas.DataFrame(X, columns=columns)
        return parley.sklearn.client(linear.SGDClassifier(), frame, y)

    with pytest.raises(ValueError, match=r"classes differ: \[0, 1\] and \[1, 2\]"):
        parley.run([site(["a", "b"], Y), site(["a", "b"], Y + 1)], rounds=1)
    with pytest.raises(ValueError, match="columns differ"):
        parley.run([site(["a", "b"], Y), site(["b", "a"], Y)], rounds=1)
    with pytest.raises(ValueError, match="data.columns is"):
        call(site(["b", "a"], Y), "train", 'data { columns: ["a", "b"] }')


@pytest.mark.parametrize("what", ["columns", "classes", None])
def test_remote_sites_are_compared_too(what, serve, clients, tmp_path):
    frame = pandas.DataFrame(X, columns=["a", "b"])
    other = frame[["b", "a"]] if what == "columns" else frame
    sites = [parley.sklearn.client(linear.SGDClassifier(), x, y)
             for x, y in ((frame, Y), (other, Y + (1.0 if what == "classes" else 0.0)))]
    np.savez(tmp_path / "start.npz", **sites[0].parameters)
    server = serve('model { custom { name: "a" } } start { file: "start.npz" } '
                   "cohort { min: 2 } stop { rounds: 1 }")
    for site in sites:
        clients.start(site, server.address)
    assert (server.wait() == 0) == (what is None)
    assert what is None or f"the {what} of" in parley.load_run(server.folder).reason
    clients.join()


NAMES = np.array(["no", "perhaps", "yes"])[(X[:, 0] > -0.5).astype(int) + (X[:, 0] > 0.5)]


@pytest.mark.filterwarnings("ignore::sklearn.exceptions.ConvergenceWarning")
@pytest.mark.parametrize("estimator, y", [
    (linear.SGDClassifier(), NAMES), (linear.SGDClassifier(), Y + 3), (linear.SGDRegressor(), Y),
    (networks.MLPClassifier((3, 4)), NAMES), (networks.MLPClassifier(3), Y + 3),
    (networks.MLPRegressor(hidden_layer_sizes=3), Y)])
def test_a_new_estimator_predicts_as_a_fitted_one_with_those_weights(estimator, y, tmp_path):
    frame = pandas.DataFrame(X, columns=["a", "b"])
    run = parley.run(parley.sklearn.client(estimator, frame, y), clients=1, rounds=2,
                     folder=tmp_path / "run")
    fitted, new, loaded = (base.clone(estimator) for _ in range(3))
    for model in (fitted.fit(frame, y), new):
        parley.sklearn.write(model, run.parameters)
    np.testing.assert_array_equal(new.predict(frame), fitted.predict(frame))
    assert list(new.feature_names_in_) == ["a", "b"]
    stored, classes = parley.load_run(run.folder).parameters, getattr(fitted, "classes_", None)
    for wrong in (None, range(9)) if classes is not None else ():
        with pytest.raises(ValueError, match="argument classes"):
            parley.sklearn.write(loaded, stored, classes=wrong)
    parley.sklearn.write(loaded, stored, classes=classes)
    np.testing.assert_array_equal(loaded.predict(frame.to_numpy()), fitted.predict(frame))


def test_a_new_row_moves_no_other_row_to_the_held_out_rows():
    def held_out(x, y):
        client = parley.sklearn.client(linear.SGDRegressor(), x, y)
        found = call(client, "evaluate", "data { held_out: 0.5 held_out_by_content: true }")
        return round(found.examples * found.metrics["loss"])  # The model predicts 0.

    # The sum of the squared targets says which rows are held out.
    y = np.sqrt(2.0 ** np.arange(30))
    before = held_out(X[:30], y)
    assert 5 < bin(before).count("1") < 25
    for at in (0, 13, 30):
        assert held_out(np.insert(X[:30], at, X[35], axis=0), np.insert(y, at, 0)) == before


def test_sparse_rows_are_split_like_dense_ones_without_becoming_dense():
    class NeverDense(pytest.importorskip("scipy.sparse").csr_matrix):
        def toarray(self):
            raise AssertionError("a row was made dense")

    x = np.where(X > 0, X, 0)
    found = [call(parley.sklearn.client(linear.SGDRegressor(), rows, np.arange(40.0)), "evaluate",
                  "data { held_out: 0.5 held_out_by_content: true }")
             for rows in (x, NeverDense(x))]
    assert found[0].metrics == found[1].metrics
