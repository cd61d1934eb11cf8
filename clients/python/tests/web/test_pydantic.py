"""Pydantic values that would not read back. scripts/python.sh installs Pydantic."""

import unittest
import warnings
from datetime import datetime, timezone
from typing import Any

from cairn_events._payload import payload
from cairn_events.errors import LostValueWarning
from pydantic import BaseModel, ConfigDict, Field, Json, RootModel, SecretStr, computed_field, field_serializer, v1
from pydantic.dataclasses import dataclass


class Account(BaseModel):
    iban: SecretStr


class OldAccount(v1.BaseModel):
    iban: v1.SecretStr


class Payment(BaseModel):
    amount: int


class Card(Payment):
    number: str


class Order(BaseModel):
    payment: Payment | None = None
    accounts: list[Account] = []
    notes: dict[str, Any] = {}


class Line(BaseModel):
    unit_price: int = Field(0, serialization_alias="unitPrice")


@dataclass
class Item:
    unit_price: int = Field(0, alias="unitPrice")


class Embedded(BaseModel):
    content: Json[Any]


class Total(BaseModel):
    net: int

    @computed_field
    def gross(self) -> int:
        return 2 * self.net


class ClosedTotal(Total):
    model_config = ConfigDict(extra="forbid")


class Deliberate(BaseModel):
    model_config = ConfigDict(strict=True)
    at: datetime
    iban: SecretStr
    password: SecretStr = Field(SecretStr(""), exclude=True)
    payment: Card | Payment

    @field_serializer("iban")
    def reveal(self, iban: SecretStr) -> str:
        return iban.get_secret_value()


class HiddenCard(Payment):
    number: str = Field(exclude=True)


class MaskedAccount(Account):
    @field_serializer("iban")
    def mask(self, iban: SecretStr) -> str:
        return str(iban)


class ReadBack(unittest.TestCase):
    def test_a_lost_value_causes_a_warning_that_can_be_an_error(self) -> None:
        secret = SecretStr("DE02")
        for field, value in {
            "Account.iban": Account(iban=secret),
            "OldAccount.iban": OldAccount(iban=v1.SecretStr("DE02")),
            "Order.accounts[].iban": {"order": Order(accounts=[Account(iban=secret)])},
            "Order.notes[]": Order(notes={"iban": secret}),
            "Order.payment.number": Order(payment=Card(amount=1, number="DE02")),
            "RootModel[SecretStr]": RootModel[SecretStr](secret),
        }.items():
            with self.subTest(field):
                with self.assertWarns(LostValueWarning):
                    self.assertNotIn("DE02", str(payload(value)))
                with warnings.catch_warnings(), self.assertRaises(ValueError) as raised:
                    warnings.simplefilter("error", LostValueWarning)
                    payload(value)
                self.assertEqual(field, str(raised.exception).partition(":")[0])
                self.assertNotIn("DE02", str(raised.exception))

    def test_a_stored_value_that_its_model_misreads_causes_a_warning(self) -> None:
        for field, value, stored in [
            ("Line.unitPrice", Line(unit_price=5), {"unitPrice": 5}),
            ("Item.unit_price", Item(unitPrice=5), {"unit_price": 5}),
            ("Embedded.content", Embedded(content="[1]"), {"content": [1]}),
            ("ClosedTotal.gross", ClosedTotal(net=1), {"net": 1, "gross": 2}),
        ]:
            with self.subTest(field), warnings.catch_warnings(record=True) as caught:
                warnings.simplefilter("always")
                self.assertEqual(stored, payload(value))
                self.assertEqual([field], [str(warning.message).partition(":")[0] for warning in caught])

    def test_other_models_are_not_reported(self) -> None:
        at = datetime(2030, 1, 2, tzinfo=timezone.utc)
        deliberate = Deliberate(at=at, iban=SecretStr("DE02"), password=SecretStr("p"), payment=Card(amount=1, number="4"))
        with warnings.catch_warnings():
            warnings.simplefilter("error")
            self.assertEqual({"at": "2030-01-02T00:00:00Z", "iban": "DE02", "payment": {"amount": 1, "number": "4"}}, payload(deliberate))
            self.assertEqual({"iban": "**********"}, payload(MaskedAccount(iban=SecretStr("DE02"))))
            self.assertEqual({"amount": 1}, payload(Order(payment=HiddenCard(amount=1, number="4")))["payment"])
            self.assertEqual({"net": 1, "gross": 2}, payload(Total(net=1)))
            self.assertEqual({"at": "2030-01-02T00:00:00Z", "pair": [1, 2]}, payload(Order(notes={"at": at, "pair": (1, 2)}))["notes"])
