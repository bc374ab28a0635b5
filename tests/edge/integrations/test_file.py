"""Mistakes in the tables of bridges and webhooks."""

import re

import pytest

from edge.integrations.worker import build_integrations
from sluicemq.configuration.errors import ConfigurationError
from sluicemq.configuration.integrations.file import read_integrations
from tests.edge.integrations.systems import written

BRIDGE = '[bridge.b]\nurl = "mqtts://localhost"\ntopics = [{ filter = "a/#" }]\n'
WEBHOOK = '[webhook.w]\nfilters = ["a/+site"]\nurl = "http://localhost/hidden"\n'


@pytest.mark.parametrize(
    ("text", "problem"),
    [
        ("", "there is no integration"),
        ("[bridge", "is not TOML"),
        (BRIDGE.replace("[bridge.b]", "[[bridge]]"), "bridge: expected a table"),
        (BRIDGE.replace("url", "address"), "bridge.b.address: unknown key"),
        (BRIDGE.replace("mqtts://", ""), "write mqtt://HOST"),
        (BRIDGE.replace("//", "//ann:hidden@"), "move the login"),
        (BRIDGE.replace("a/#", "a/#/b"), "topics[0].filter: filter 'a/#/b'"),
        (BRIDGE.replace(" }", ', local_prefix = "x" }'), "end a prefix with /"),
        (BRIDGE.replace(" }", ", qos = 2 }"), "qos: it should be 0 or 1"),
        (BRIDGE.replace(" }", ', remote_prefix = "$share/g/" }'), 'set direction = "in"'),
        (BRIDGE.replace(" }", ', remote_prefix = "$share/", direction = "in" }'), "$share/GROUP/"),
        (BRIDGE.replace(" }", ', remote_topic = "b" }'), "renames one topic"),
        (BRIDGE.replace("mqtts://localhost", "ws://localhost/hidden path"), "ws://HOST"),
        (BRIDGE.replace("mqtts", "mqtt") + 'alpn = "mqtt"', "alpn need a url"),
        (BRIDGE + "max_rate = 0", "greater than 0"),
        (BRIDGE.replace(".b", '."a/b"'), "the name 'a/b' is invalid"),
        (BRIDGE + 'password = "hidden"', "password: keep the secret out of this file"),
        (
            BRIDGE + 'username = "a"\npassword = { env = "UNSET" }',
            "Integration b: The variable UNSET is not set",
        ),
        (BRIDGE + 'ca_file = "missing.pem"', "missing.pem cannot be read"),
        (BRIDGE + 'ca_file = "/dev/null"', "has no certificate"),
        (BRIDGE + 'cert_file = "integrations.toml"', "PEM"),
        (BRIDGE.replace("mqtts", "mqtt") + 'ca_file = "ca.pem"', "mqtts://"),
        (BRIDGE + WEBHOOK.replace(".w", ".b"), "two integrations have the name b"),
        (WEBHOOK.replace("http", "ftp"), "The url is invalid"),
        (WEBHOOK.replace("localhost", "localhost{site}"), "only in its path and query"),
        (WEBHOOK.replace("hidden", "hidden/{sight}"), "{sight} is unknown"),
        (WEBHOOK.replace("hidden", "hidden/{site"), "write a placeholder as"),
        (WEBHOOK.replace("hidden", "hidden/${site}"), "write {site}"),
        (WEBHOOK + 'headers = { A = "hidden ${topic}" }', "write {topic}"),
        (WEBHOOK + 'batch_size = 2\nheaders = { A = "{site}" }', "differs between the messages"),
        (WEBHOOK + 'headers = { A = "hidden\\nB: 1" }', "one line of ASCII"),
        (WEBHOOK + 'headers = { A = { value = "hidden" } }', "headers.A: keep the secret out"),
        (WEBHOOK + 'headers = { Content-Length = "1" }', "the worker sets"),
        (WEBHOOK + 'dead_letter_topic = "a/#"', "contains a wildcard"),
    ],
    ids=lambda value: value[-24:],
)
def test_an_error_names_the_cause_and_no_secret(tmp_path, text, problem):
    with pytest.raises(ConfigurationError) as raised:
        build_integrations(read_integrations(written(tmp_path, text)))
    assert problem in str(raised.value)
    assert "hidden" not in str(raised.value)


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
def test_a_file_from_windows_reads_like_a_clean_one(tmp_path, encoding):
    clean = read_integrations(file := written(tmp_path, BRIDGE + WEBHOOK))
    file.write_text(BRIDGE + WEBHOOK, encoding, newline="\r\n")
    assert read_integrations(file) == clean


def test_all_errors_are_reported_with_the_nearest_keys(tmp_path):
    text = (
        BRIDGE.replace("filter", "topic")
        + WEBHOOK.replace("filters", "topics")
        + "batchsize = 2\nmax_rate = 0"
    )
    with pytest.raises(ConfigurationError) as raised:
        read_integrations(written(tmp_path, text))
    assert set(re.split(r"(?<=\.) ", str(raised.value).partition(": ")[2])) == {
        "bridge.b.topics[0].topic: unknown key; the nearest is filter.",
        "webhook.w.topics: unknown key; the nearest is filters.",
        "webhook.w.batchsize: unknown key; the nearest is batch_size.",
        "webhook.w.max_rate: it should be greater than 0.",
    }
