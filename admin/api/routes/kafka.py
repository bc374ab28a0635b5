"""Kafka topics and their consumers."""

from fastapi import APIRouter

from admin.api.caller import Viewer
from admin.api.dependencies import NeedsCluster
from admin.api.paging import Limit, Offset, Page, Search
from admin.cluster.readers import Reader
from admin.cluster.topic_list import TopicInfo

router = APIRouter(prefix="/kafka", tags=["Kafka"])


@router.get("/topics")
def list_topics(
    _: Viewer, cluster: NeedsCluster, search: Search = "", offset: Offset = 0, limit: Limit = 100
) -> Page[TopicInfo]:
    """List Kafka topics, including missing ones, with differences from the expected configuration."""
    nodes = cluster.node_roles
    names = cluster.topics.names(nodes, search)
    shown = names[offset : offset + limit]
    return Page(total=len(names), items=cluster.topics.describe(shown, nodes))


@router.get("/groups")
def list_groups(
    _: Viewer, cluster: NeedsCluster, search: Search = "", offset: Offset = 0, limit: Limit = 100
) -> Page[Reader]:
    """List the router, sinks and consumer groups with their lag."""
    names = cluster.readers.names(search)
    shown = names[offset : offset + limit]
    return Page(total=len(names), items=cluster.readers.describe(shown))
