"""Optimize two studies with Optuna, and read their results. The arguments are the phase and MySQL's port."""

from __future__ import annotations

import sys

import optuna


def evaluate(trial: optuna.Trial) -> float:
    rate = trial.suggest_float("rate", 1e-4, 1, log=True)
    layers = trial.suggest_int("layers", 1, 8)
    activation = trial.suggest_categorical("activation", ["relu", "tanh", "sigmoid"])
    trial.set_user_attr("label", f"{activation}-{layers}")
    loss = (rate - 0.1) ** 2 + abs(layers - 3)
    for step in range(3):
        trial.report(loss + 1 / (step + 1), step)
        if trial.should_prune():
            raise optuna.TrialPruned
    return loss


def run_workload(url: str) -> None:
    for name, trials in (("first", 30), ("second", 12)):
        study = optuna.create_study(study_name=name, storage=url, sampler=optuna.samplers.RandomSampler(seed=1))
        study.set_user_attr("owner", "benchmark")
        study.enqueue_trial({"layers": 3})
        study.optimize(evaluate, n_trials=trials)
        print(study.best_params)
    print(len(optuna.get_all_study_summaries(url)))
    optuna.delete_study(study_name="second", storage=url)


if __name__ == "__main__":
    phase, port = sys.argv[1:]
    {"setup": optuna.storages.RDBStorage, "workload": run_workload}[phase](
        f"mysql+pymysql://root@127.0.0.1:{port}/optuna"
    )
