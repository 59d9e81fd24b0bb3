"""End the unfinished work in a state that was restored or imported. The original manager may still be doing it."""

from __future__ import annotations

from aurora_mysql.cluster.state.manager_dir import UNREPLICATED_TABLE
from aurora_mysql.manager.core.clusters import CLUSTERS
from aurora_mysql.manager.core.tags import remove_tags
from aurora_mysql.manager.services.exports import records as exports
from aurora_mysql.manager.services.global_clusters.records import GLOBAL_CLUSTERS
from aurora_mysql.manager.services.rds.names import GLOBAL_KIND
from aurora_mysql.manager.services.sns import outbox
from aurora_mysql.manager.tables.document import Document


def end_unfinished_work(document: Document) -> None:
    """Fail the export tasks, whose next attempt would delete the original's files, and drop the queued messages."""
    for record in exports.list_unfinished(document):
        exports.finish_task(document, record, exports.FAILED, "the manager's state was restored from a backup")
    for subscription in outbox.list_backlogs(document):
        outbox.remove(document, subscription)


def leave_global_clusters(document: Document) -> list[str]:
    """Forget the global clusters, because a restored cluster has a new id that no region knows. Return what is lost."""
    notes = []
    for name, cluster in document[CLUSTERS].items():
        if cluster.pop("global_cluster", None) is not None:
            notes.append(f"the membership of {name} in its global cluster")
    for record in document[GLOBAL_CLUSTERS].values():
        for arn in [arn for arn in document["tags"] if arn.endswith(f":{GLOBAL_KIND}:{record['settings']['name']}")]:
            remove_tags(document, arn)
    document[GLOBAL_CLUSTERS], document[UNREPLICATED_TABLE] = {}, {}
    return notes
