"""TLS, users, tokens, namespaces and the environment."""

import gc
import logging
import re
import ssl
import tempfile
import warnings
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest
from conftest import PATIENCE, Member, free_address, wait_until

from tenure import Conflict, Denied, Invalid, Tenure, Unavailable


@pytest.mark.parametrize("login", [{"user": "ann:canary"}, {"token": "canary"}, {"token": lambda: "canary"}])
def test_credentials_go_to_another_host_in_plain_text_only_with_http(login: dict[str, Any]) -> None:
    for host in ["db1", "192.0.2.1", "[2001:db8::1]", "localhost.example", "127.0.0.1.example"]:
        with pytest.raises(Invalid) as refusal:
            Tenure(["localhost", "http://db2", host], **login)
        assert all(fix in str(refusal.value) for fix in [f"https://{host}:2379", "`ca`", f"http://{host}:2379"])
        assert "canary" not in str(refusal.value)
        Tenure(host).close()
        Tenure([f"HTTP://{host}", f"https://{host}"], **login).close()
        Tenure(host, tls=ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT), **login).close()
    Tenure("LocalHost:1,127.0.0.1,127.9.9.9,[::1],[::ffff:127.0.0.1],0.0.0.0,[::]", **login).close()


def test_credentials_from_the_environment_need_http_too(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("TENURE_ENDPOINTS", "db1:2379")
    monkeypatch.setenv("TENURE_TOKEN", "canary")
    with pytest.raises(Invalid, match="unencrypted"):
        Tenure()


def test_tls_with_a_client_certificate(tmp_path: Path, caplog: pytest.LogCaptureFixture) -> None:
    member, tls = Member(tmp_path), tmp_path / "tls"
    member.run("cert", "init")
    member.run("cert", "init", "--dir", "other")
    member.run("cert", "issue", "--server", "n1", "--san", "127.0.0.1")
    member.run("cert", "issue", "--client", "ann")
    flags = ["--tls-cert=tls/n1.crt", "--tls-key=tls/n1.key", "--tls-client-ca=tls/ca.crt"]
    ca, cert, key = tls / "ca.crt", tls / "ann.crt", tls / "ann.key"
    with member.serving(*flags, ca=ca, cert=cert, key=key):
        with Tenure(member.address, ca=ca, cert=cert, key=key) as t, t.lock("tls") as lock, t.watch("k") as watch:
            assert lock.put("k", "v") == next(watch).number
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.load_verify_locations(ca)
        context.load_cert_chain(cert, key)
        with Tenure(member.address, tls=context) as t:
            assert t.get("k")
        member.run("cert", "issue", "--client", "ann", "--dir", "other")
        own_cert, own_key = tmp_path / "other/ann.crt", tmp_path / "other/ann.key"
        with Tenure(member.address, ca=ca, cert=own_cert, key=own_key) as t, caplog.at_level(logging.INFO, "tenure"):
            own_cert.write_bytes(cert.read_bytes())
            own_key.write_bytes(key.read_bytes())
            assert t.get("k") and caplog.text.count("reloaded the TLS files") == 1
            own_key.write_text("half written")
            assert t.get("k") and t.get("k") and caplog.text.count("keeping the previous TLS") == 1
        gc.collect()
        with warnings.catch_warnings():
            # Older versions of asyncio call a TLS transport unclosed if the other side has closed it.
            warnings.filterwarnings("ignore", "unclosed transport <asyncio.sslproto", ResourceWarning)
            for trusted, shown in ((ca, None), (tmp_path / "other/ca.crt", cert)):
                refused = Tenure(member.address, ca=trusted, cert=shown, key=shown and key, timeout=0.5)
                with refused, pytest.raises(Unavailable):
                    refused.get("k")
            gc.collect()


def test_users_tokens_and_namespaces(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    with Member(tmp_path).serving() as member:
        member.run("namespace", "create", "team")
        member.run("role", "set", "app", "--read", "app/", "--write", "app/")
        member.run("user", "add", "ann:pä ss ", "--role", "app")
        token = member.run("token", "add", "ci", "--as", "ann").strip()
        member.run("auth", "enable", "--user", "root:s3cret")
        with Tenure(member.address, token=token) as t:
            t.put("app/k", "default")
            with pytest.raises(Denied):
                t.watch("other/")
        with Tenure(member.address, user="root", password="s3cret", namespace="team") as t, t.lock("l") as lock:
            assert t.get("app/k") is None
            lock.put("app/k", "team")
            assert "s3cret" not in repr(t)
        (tmp_path / "password").write_bytes("\ufeffpä ss \r\n\n".encode())
        monkeypatch.setenv("TENURE_ENDPOINTS", member.address)
        monkeypatch.setenv("TENURE_USER", "ann")
        monkeypatch.setenv("TENURE_PASSWORD_FILE", str(tmp_path / "password"))
        with Tenure() as t:
            assert [entry.text for entry in t.list("app/")] == ["default"]
        with Tenure(member.address) as t, pytest.raises(Denied):
            t.get("app/k")


@dataclass
class Settings:
    k: str = ""


def test_masked_secret_is_never_taken_for_an_empty_value(tmp_path: Path, caplog: pytest.LogCaptureFixture) -> None:
    with Member(tmp_path).serving() as member:
        member.run("secret", "add", "app/password")
        member.run("role", "set", "plan", "--read-masked", "app/", "--write", "app/")
        token = member.run("token", "add", "ci", "--role", "plan").strip()
        member.run("auth", "enable", "--user", "root:s3cret")
        with Tenure(member.address, token=token) as t:
            t.put("app/k", "plain")
            with pytest.raises(Conflict):
                t.put("app/k", "other", create=True)
            live = t.config("app/", Settings)
            with t.watch("app/") as watch:
                t.put("app/password", "hunter2")
                with pytest.raises(Denied, match="app/password is secret"):
                    next(watch)
            wait_until(lambda: "no longer followed" in caplog.text)
            assert live.value == Settings("plain")
            with pytest.raises(Denied, match="app/password is secret"):
                t.list("app/")
            with pytest.raises(Denied, match="app/password is secret"):
                t.config("app/", Settings)
            with pytest.raises(Denied, match="app/password"):
                t.put("app/password", "other", create=True)


def test_files_with_a_byte_order_mark_read_like_clean_ones(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    def write(name: str, text: str, encoding: str) -> Path:
        (tmp_path / name).write_bytes(("\ufeff" + text.replace("\n", "\r\n")).encode(encoding))
        return tmp_path / name

    encodings, member, scratch = ["utf-8", "utf-16-le", "utf-16-be"], Member(tmp_path), tmp_path / "scratch"
    scratch.mkdir()
    monkeypatch.setattr(tempfile, "tempdir", str(scratch))
    monkeypatch.setenv("TENURE_ENDPOINTS", member.address)
    with member.serving():
        member.run("user", "add", "ann:pä ss ", "--role", "root")
        token = member.run("token", "add", "ci", "--as", "ann").strip()
        member.run("auth", "enable", "--user", "root:s3cret")
        for encoding in encodings:
            for user, variable, secret in [("", "TOKEN", token), ("ann", "PASSWORD", "pä ss ")]:
                with monkeypatch.context() as variables:
                    if user:
                        variables.setenv("TENURE_USER", user)
                    variables.setenv(f"TENURE_{variable}_FILE", str(write("secret", f"{secret}\n", encoding)))
                    with Tenure() as t:
                        t.put("k", "v")
    for encoding in encodings:
        with Tenure(member.address, timeout=0.1) as t:
            assert t.config("app/", Settings, file=write("saved", '{"k": "ä"}\n', encoding)).value.k == "ä"

    member = Member(tmp_path / "secure")
    member.directory.mkdir()
    for line in ["init", "issue --server n1 --san 127.0.0.1", "issue --client ann"]:
        member.run("cert", *line.split())
    names = {"ca": "ca.crt", "cert": "ann.crt", "key": "ann.key"}
    clean = {setting: member.directory / "tls" / name for setting, name in names.items()}
    with member.serving("--tls-cert=tls/n1.crt", "--tls-key=tls/n1.key", "--tls-client-ca=tls/ca.crt", **clean):
        for encoding in encodings:
            files: dict[str, Any] = {name: write(name, path.read_text(), encoding) for name, path in clean.items()}
            with Tenure(member.address, **files) as t:
                t.put("k", "v")
    files["key"].write_bytes(files["key"].read_bytes()[:-1])
    with pytest.raises(Invalid, match="cannot use"):
        Tenure(member.address, **files)
    assert not list(scratch.iterdir())

    # UTF-16 without a mark is not guessed.
    (tmp_path / "secret").write_bytes("ä".encode("utf-16-le"))
    monkeypatch.setenv("TENURE_TOKEN_FILE", str(tmp_path / "secret"))
    with pytest.raises(Invalid, match="byte-order mark"):
        Tenure()


def test_token_function_outlasts_its_first_token(tmp_path: Path, caplog: pytest.LogCaptureFixture) -> None:
    with Member(tmp_path).serving() as member:
        member.run("role", "set", "app", "--read", "app/", "--write", "app/")
        member.run("user", "add", "ann:secret", "--role", "app")
        tokens = [member.run("token", "add", "first", "--as", "ann").strip()]
        (first_id,) = re.findall(r"\b[0-9a-f]{16}\b", member.run("token", "ls"))
        tokens.append(member.run("token", "add", "second", "--as", "ann").strip())
        member.run("auth", "enable", "--user", "root:s3cret")
        failures = [OSError("the issuer is down")]

        def supply() -> str:
            if failures:
                raise failures.pop()
            return f" {tokens[0]}\n"

        with Tenure(member.address, token=supply, timeout=PATIENCE) as t, t.watch("app/") as watch:
            config = t.config("app/", Settings, allow_empty=True)
            with Tenure(member.address, token=tokens[0], timeout=PATIENCE) as fixed:
                ended = fixed.config("app/", Settings, allow_empty=True)
                member.run("token", "revoke", first_id, "--user", "root:s3cret")
                with pytest.raises(Denied):
                    ended.changed()
            assert "below 'app/' are no longer" in caplog.text
            wait_until(lambda: not config.status.connected)
            with pytest.raises(Denied):
                t.watch("app/")
            del tokens[0]
            assert t.put("app/k", "v") == next(watch).number
            wait_until(lambda: config.value.k == "v")
        with Tenure(member.address, token=lambda: "\n", timeout=2) as t, pytest.raises(Unavailable, match="empty"):
            t.get("app/k")


def test_proxy_variables_are_ignored(member: Member, monkeypatch: pytest.MonkeyPatch) -> None:
    for name in ("http_proxy", "HTTP_PROXY", "all_proxy", "ALL_PROXY"):
        monkeypatch.setenv(name, f"http://{free_address()}")
    for name in ("no_proxy", "NO_PROXY"):
        monkeypatch.delenv(name, raising=False)
    with Tenure(member.address) as t:
        assert t.put("direct", "yes") > 0


def test_error_hides_a_password_with_a_comma() -> None:
    with pytest.raises(Invalid, match=r"^an endpoint cannot name a user"):
        Tenure("https://bob:sec,ret@localhost")
