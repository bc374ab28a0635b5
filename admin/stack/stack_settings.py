"""Records a stack's binding settings before its nodes start. If it is the whole cluster, its options decide."""

from collections.abc import Callable, Mapping
from contextlib import ExitStack, closing, suppress

from admin.errors import AdminError
from admin.kafka_errors import admin_errors
from admin.stack.data_folder import DataFolder
from admin.stack.stack_kafka import StackKafka
from sluicemq.configuration.catalog import SETTINGS
from sluicemq.configuration.cluster_settings import CLIENT_TYPES, parse_client_type
from sluicemq.configuration.model import upper_case_environment
from sluicemq.contracts.cluster_settings import STORE, RecordedSetting
from sluicemq.contracts.sharing import Sharing
from sluicemq.contracts.state_record import GatewayState, unresponsive_after
from sluicemq.contracts.wall_clock import epoch_ms
from sluicemq.kafka_config.errors import SettingsConflictError
from sluicemq.kafka_io.agreement import Agreement
from sluicemq.kafka_io.settings_log import SettingsLog
from sluicemq.stores import StoreError, open_store
from sluicemq.stores.store_id import IdentifiedStore

_AUTHOR = "`sluicemq up` in "


def record_settings(
    cluster: StackKafka,
    data: DataFolder,
    store_url: str | None,
    gateway_settings: Mapping[str, str],
    on_event: Callable[[str], None],
    sharing: Sharing | None = None,
) -> None:
    """Change the settings that are the stack's to choose. Its nodes check the others, like any node.

    Raises:
        AdminError: The store is not that of an existing cluster, or Kafka or the store does not answer.
        ConfigurationError: A setting is invalid.
    """
    author = f"{_AUTHOR}{data.path}"
    variables = upper_case_environment() | dict(gateway_settings)
    values = {name: parse_client_type(name, SETTINGS[name].lookup(variables)[0]) for name in CLIENT_TYPES}
    try:
        with admin_errors(), ExitStack() as opened:
            log = SettingsLog(cluster.connection, cluster.topics).read()
            agreement = Agreement(log)
            store = None
            if store_url:
                connected = opened.enter_context(closing(open_store(store_url, prefix=cluster.topics.prefix)))
                connected.check_requirements()
                store = IdentifiedStore(connected, store_url)
            if sharing is not None:
                agreement.change(sharing.recorded_by(author))
            for name in (STORE, *values):
                if not (cluster.is_embedded or _is_own(log, name, author)):
                    continue
                wanted = RecordedSetting(name, values.get(name, ""), author)
                if name == STORE and store:
                    wanted = RecordedSetting(name, store.identify(), author, location=store.location)
                if (earlier := agreement.change(wanted)) and earlier.value != wanted.value:
                    on_event(f"{name} changes from {earlier} to {wanted}")
            agreement.join(author, {}, store)
            with suppress(SettingsConflictError):  # only the nodes know whether they use the client types
                agreement.require(RecordedSetting(name, value, author) for name, value in values.items())
    except StoreError as error:
        raise AdminError(f"Cannot check the session store: {error}.") from error


def _is_own(log: SettingsLog, name: str, author: str) -> bool:
    """Whether this stack has chosen the setting on an existing Kafka, or an earlier one that no longer runs."""
    recorded = log.settings.get(name)
    if recorded and recorded.author == author:
        return True
    nodes = (report for report in log.reports() if isinstance(report, GatewayState) and not report.is_stopped)
    if any(epoch_ms() - node.at_ms < 1_000 * unresponsive_after(node) for node in nodes):
        return False
    return recorded is not None and recorded.author.startswith(_AUTHOR)
