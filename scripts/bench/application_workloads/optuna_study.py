"""Optimize studies with Optuna, and read their results."""

from __future__ import annotations

import optuna
from recording import DATABASE_PORT, begin_request, iterate_rounds


def evaluate(trial: optuna.Trial) -> float:
    begin_request()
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


def run_workload() -> None:
    storage = optuna.storages.RDBStorage(f"mysql+pymysql://root@127.0.0.1:{DATABASE_PORT}/optuna")
    for name in ("study-2", "study-1"):
        optuna.create_study(study_name=name, storage=storage).optimize(evaluate, n_trials=1)
    for number in iterate_rounds():
        sampler = optuna.samplers.RandomSampler(seed=number)
        study = optuna.create_study(study_name=f"study{number}", storage=storage, sampler=sampler)
        study.set_user_attr("owner", "benchmark")
        study.enqueue_trial({"layers": 3})
        study.optimize(evaluate, n_trials=6)
        begin_request()
        print(study.best_params, len(optuna.get_all_study_summaries(storage)))
        begin_request()
        optuna.delete_study(study_name=f"study{number - 2}", storage=storage)


if __name__ == "__main__":
    run_workload()
