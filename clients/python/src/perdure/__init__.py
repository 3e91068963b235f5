"""Client of the HTTP data API of Perdure, a replicated message store. Begin with Client, or with AsyncClient."""

from ._blocking import Client, Delivery, Durable, Map
from ._client import AsyncClient, Transacted
from ._durable import AsyncDelivery, AsyncDurable
from ._errors import Error, NotDoneError, OutcomeUnknownError
from ._lease import Action
from ._limit import Limit
from ._map import AsyncMap, Change, Entry
from ._message import Field, Message, Received
from ._publish import Published
from ._rules import Rules

__version__ = "0.7.0.dev0"

__all__ = [
    "Action",
    "AsyncClient",
    "AsyncDelivery",
    "AsyncDurable",
    "AsyncMap",
    "Change",
    "Client",
    "Delivery",
    "Durable",
    "Entry",
    "Error",
    "Field",
    "Limit",
    "Map",
    "Message",
    "NotDoneError",
    "OutcomeUnknownError",
    "Published",
    "Received",
    "Rules",
    "Transacted",
]
