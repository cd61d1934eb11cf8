"""The client with uvloop and Pydantic. scripts/python.sh installs them."""

import tempfile
import unittest
from datetime import date
from decimal import Decimal

import uvloop
from cairn_events import Aggregate, Cairn, Event
from cairn_events.testing import given
from pydantic import BaseModel, Field, v1
from tests import test_cases
from tests.proxy import CASES, Proxy, decode


class Parcel(BaseModel):
    due: date
    price: Decimal = Field(alias="priceEUR")


class OldParcel(v1.BaseModel):
    due: date


class Locker(BaseModel):
    parcels: list[Parcel] = []


class Web(unittest.TestCase):
    def setUp(self) -> None:
        self.proxy = Proxy()
        self.addCleanup(self.proxy.close)

    def test_connection_cases_on_uvloop(self) -> None:
        for file in ("access.json", "append.json", "follow.json"):
            for case in decode((CASES / file).read_bytes()):
                with self.subTest(case["name"]), tempfile.TemporaryDirectory() as folder:
                    uvloop.run(test_cases.Awaiting(self.proxy, case, folder).main())

    def test_models_as_data_and_as_state(self) -> None:
        folded: list[int] = []

        def fold(locker: Locker, event: Event) -> Locker:
            folded.append(event.version)
            locker.parcels.append(Parcel.model_validate(event.data))
            return locker

        parcel = Parcel(due=date(2030, 1, 2), priceEUR=Decimal("1.10"))
        lockers, event = Aggregate(begin=Locker, fold=fold), Event("Deposited", parcel, meta={"old": OldParcel(due=parcel.due)})
        with Cairn(**self.proxy.begin()) as cairn:
            states = [cairn.decide("locker-1", aggregate=lockers, decide=lambda _: event).state.parcels for _ in range(4)]
            self.assertEqual({"old": {"due": "2030-01-02"}}, cairn.event_at("locker-1", 1).meta)
        self.assertEqual([[parcel] * n for n in range(4)], states)
        self.assertEqual([1, 2, 3], folded)
        scenario = given([event], begin=Locker, fold=fold).when(lambda locker: Event("Collected", locker.parcels[0]))
        scenario.then_events(Event("Collected", {"due": "2030-01-02", "priceEUR": "1.10"}))
