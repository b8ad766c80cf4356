"""What `config` makes of stored text, and that the exported schema accepts it. It must not know how either works."""

import datetime
import json
import urllib.request
import uuid
from dataclasses import dataclass, field, make_dataclass
from decimal import Decimal
from pathlib import Path
from typing import Annotated, Any, Literal

import pytest
from conftest import Member
from pydantic import AliasChoices, BaseModel, Field, HttpUrl, IPvAnyAddress, SecretStr, StrictInt, create_model

from tenure import Op, Tenure, TenureError


@dataclass
class Tree:
    size: int
    label: str | None
    children: list[Tree] = field(default_factory=list)


class Price(BaseModel):
    rate: Decimal


class Shop(BaseModel):
    price: Price


BOTH: list[Any] = [
    (str, "1.10", "1.10"),
    (str | None, "1.10", "1.10"),
    (int | None, "null", None),
    (float, "1", 1.0),
    (bool, "true", True),
    (Any, "[1.5]", [1.5]),
    (Literal["1", "2"], "1", "1"),
    (set[int], "[1, 1]", {1}),
    (tuple[int, str], '[1, "a"]', (1, "a")),
    (Shop, '{"price": {"rate": 1.10}}', Shop(price=Price(rate=Decimal("1.10")))),
]
PYDANTIC: list[Any] = [
    (Decimal, "1.000000000000000001", Decimal("1.000000000000000001")),
    (list[Decimal] | None, "[1.10]", [Decimal("1.10")]),
    (None | list[str] | Annotated[str, Field(min_length=1)], "1.10", "1.10"),
    (list[str] | SecretStr, '["a"]', ["a"]),
    (SecretStr | None, "null", SecretStr("null")),
    (uuid.UUID, "1" * 32, uuid.UUID("1" * 32)),
    (StrictInt, "7", 7),
    (bool, "yes", True),
    (datetime.datetime, "2020-01-02 03:04", datetime.datetime(2020, 1, 2, 3, 4)),
]


def make_model(name: str, fields: list[tuple[str, Any]]) -> Any:
    required: Any = {each: (kind, ...) for each, kind in fields}
    return create_model(name, **required)


def store_and_read(t: Tenure, schema: Any, values: dict[str, str]) -> Any:
    prefix = f"typed/{uuid.uuid4()}/"
    t.set_schema(prefix, schema)
    t.apply(prefix, values)
    return t.config(prefix, schema).value


@pytest.mark.parametrize(("kind", "text", "value"), BOTH)
def test_dataclass_field(t: Tenure, kind: Any, text: str, value: Any) -> None:
    assert repr(store_and_read(t, make_dataclass("Settings", [("it", kind)]), {"it": text}).it) == repr(value)


@pytest.mark.parametrize(("kind", "text", "value"), BOTH + PYDANTIC)
def test_model_field(t: Tenure, kind: Any, text: str, value: Any) -> None:
    assert repr(store_and_read(t, create_model("Settings", it=(kind, ...)), {"it": text}).it) == repr(value)


@pytest.mark.parametrize("alias", ["PASSWORD", AliasChoices("other", "PASSWORD")])
def test_alias(t: Tenure, alias: Any) -> None:
    model = create_model("Login", password=(str, Field(validation_alias=alias)))
    assert store_and_read(t, model, {"PASSWORD": "1.10"}).password == "1.10"


def test_schema_refuses_what_does_not_fit(t: Tenure) -> None:
    assert store_and_read(t, Tree, {"size": "1", "children": '[{"size": 2}]', "extra": ""}).children == [Tree(2, None)]
    t.set_schema("tree/", Tree)
    for values in ({"size": "big"}, {"label": "no size"}, {"size": "1", "children": "[{}]"}):
        with pytest.raises(TenureError, match="size"):
            t.apply("tree/", values)


@pytest.mark.parametrize("kind", [HttpUrl, uuid.UUID, datetime.datetime, datetime.timedelta, IPvAnyAddress])
def test_schema_refuses_what_plainly_lacks_its_format(t: Tenure, kind: Any) -> None:
    t.set_schema("format/", create_model("Settings", it=(kind, ...)))
    with pytest.raises(TenureError, match="must match"):
        t.put("format/it", "not set yet")


@pytest.mark.parametrize("case", json.loads((Path(__file__).parents[4] / "tests/document.json").read_bytes()))
def test_document(member: Member, t: Tenure, tmp_path: Path, case: Any) -> None:
    prefix = f"document/{uuid.uuid4()}/"
    for name, (text, kind) in case["keys"].items():
        item = {"key": prefix + name, "value": text, **({"content_type": kind} if kind else {})}
        body = json.dumps({"prefix": prefix, "items": [item], "keep_extra": True}).encode()
        request = urllib.request.Request(
            f"http://{member.address}/v1/apply", body, {"Content-Type": "application/json"}
        )
        urllib.request.urlopen(request).close()
    file, expected = tmp_path / "saved.json", json.dumps(case.get("in_python", case["document"]), sort_keys=True)
    assert json.dumps(t.config(prefix, dict, file=file).value, sort_keys=True) == expected
    model = make_model("Settings", [(name, Any) for name in case["document"]])
    assert json.dumps(t.config(prefix, model).value.model_dump(), sort_keys=True) == expected
    # Without the keys, the program starts from its file.
    t.txn(then=[Op.delete(prefix + name) for name in case["keys"]])
    assert json.dumps(t.config(prefix, model, file=file).value.model_dump(), sort_keys=True) == expected


@pytest.mark.parametrize("make", [make_dataclass, make_model])
def test_applied_file_keeps_its_meaning(member: Member, t: Tenure, tmp_path: Path, make: Any) -> None:
    fields = [("port", int), ("mode", int), ("word", str), ("none", str | None), ("labels", dict[str, str])]
    (tmp_path / "a.yaml").write_text("port: '80'\nmode: 0755\nword: True\nnone:\nlabels: {example.org/team: a, b: c}\n")
    member.run("apply", str(tmp_path / "a.yaml"), "--prefix", "applied/", "--yes")
    found = vars(t.config("applied/", make("Settings", fields)).value)
    assert found == {
        "port": 80,
        "mode": 493,
        "word": "True",
        "none": None,
        "labels": {"example.org/team": "a", "b": "c"},
    }
